package alert

import (
	"time"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/health"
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
		if t.MayConvertData && health.StoredTask(t).WorksOnData() {
			why, choices := health.DescribeDataWork(&s.Spec)
			return []condition{{Alert: alert(kindSlowStart, s.Spec.Name, why, choices, "service logs "+s.Spec.Name), grace: slowStartGrace}}
		}
	}
	return nil
}
