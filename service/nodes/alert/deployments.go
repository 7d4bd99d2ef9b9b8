package alert

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

const kindSlowStart = "slow-start"

// slowStartGrace is the time for which an update waits for every task whose health check has used up its retries.
const slowStartGrace = time.Minute

// slowStartConditions returns a condition if a task of a service is not stopped only because it works on its data.
func (f facts) slowStartConditions(s *api.Service) []condition {
	if !api.HasComposeRules(s.Spec.Labels) {
		return nil
	}
	for t := range f.view.Tasks.By(store.ByService, s.ID) {
		if t.Data().MayConvert && health.StoredTask(t).WorksOnData() {
			why, choices := health.DescribeDataWork(&s.Spec)
			c := condition{Alert: alert(kindSlowStart, s.Spec.Name, why, "", "service logs "+s.Spec.Name), grace: slowStartGrace}
			c.Reason = choices // The commands must not be shortened.
			return []condition{c}
		}
	}
	return nil
}

// watchConditions returns a condition if a new task has crashed after a deployment, but that does not prove a broken release.
func (f facts) watchConditions(d *api.StoredDeployment) []condition {
	if d.Status.Phase != api.DeploymentWatching {
		return nil
	}
	for _, w := range deployments.Watches(f.view, d, f.now) {
		for _, s := range deployments.Watched(f.view, d.Status.Stack, w, f.now) {
			if s.Last == nil || s.IsBroken {
				continue
			}
			name := s.Service.Spec.Name
			summary := "service " + name + " has crashed after the deployment of stack " + d.Status.Stack
			c := condition{Alert: alert(kindDeployment, d.Status.Stack, summary, s.Last.Status.Err, "service logs "+name)}
			c.Occasion = w.Release + " crash" // A later revert of the release is another alert.
			return []condition{c}
		}
	}
	return nil
}
