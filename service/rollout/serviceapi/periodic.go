package serviceapi

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// minPeriod is the shortest restart delay that counts as a schedule. With a shorter delay, a service whose tasks keep
// exiting is more likely misconfigured.
const minPeriod = time.Minute

// periodicStarts returns the start times, by task ID, of the tasks that wait for a long restart delay after a successful
// run. Swarm has no scheduled jobs, so stack files imitate cron in this way. Such a wait is not an outage.
func periodicStarts(v *store.View, s *api.Service) map[string]time.Time {
	if api.RestartDelay(s.Spec.TaskTemplate.RestartPolicy) < minPeriod || api.Job(s.Spec.Mode) || health.IsServer(s.Spec) {
		return nil
	}
	var waiting []*api.Task
	lastRuns := map[string]*api.Task{}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		switch slot := api.SlotName(s.Spec.Name, t); {
		case api.Terminal(t.Status.State):
			if last := lastRuns[slot]; last == nil || t.CreatedAt.After(last.CreatedAt) {
				lastRuns[slot] = t
			}
		case scheduler.Wanted(t) && t.Failures == 0 && t.StatusReason().Code == api.ReasonBackoff:
			waiting = append(waiting, t)
		}
	}
	starts := map[string]time.Time{}
	for _, t := range waiting {
		// Failures is also 0 if a task has crashed after a stable run.
		if last := lastRuns[api.SlotName(s.Spec.Name, t)]; last != nil && last.Status.State == swarm.TaskStateComplete {
			starts[t.ID] = t.NotBefore
		}
	}
	return starts
}
