package serviceapi

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/rolledback"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// restartedFor is how long a task that replaces a failed task has to run before its service counts as running. A
// service that crashes soon after each start would otherwise look healthy in between.
const restartedFor = 5 * time.Second

// Problems says which of the services do not run as they were deployed, and why. The result is sorted by service.
func Problems(c *control.Control, v *store.View, services []*api.Service) (all []api.ServiceProblem) {
	for _, s := range services {
		if p, has := problemOf(c, v, s, serviceOverview(v, s, nil)); has {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b api.ServiceProblem) int { return strings.Compare(a.Service, b.Service) })
	return all
}

func problemOf(c *control.Control, v *store.View, s *api.Service, o api.ServiceOverview) (api.ServiceProblem, bool) {
	u := health.StoredUpdate(s)
	if s.Schedule != nil && o.Task != "" {
		o.Condition = api.Healthy // A failed run of a scheduled job has its own alert, and the job still runs on schedule.
	}
	p, has := health.ProblemOf(o, u)
	if has || o.Condition == api.Stopped {
		return p, has
	}
	if !api.Job(s.Spec.Mode) {
		p.State, p.Why = restartProblem(v, s, c.Now())
	}
	if p.State == "" && u.RolledBackAutomatically() && missesNewestDigest(s) {
		p.State, p.Why = api.ServiceRolledBack, "image "+rolledback.Image(s.Previous)+": "+u.Message
	}
	return p, p.State != ""
}

// restartProblem returns the state of a service whose tasks all run, but have not run for long since they last failed.
func restartProblem(v *store.View, s *api.Service, now time.Time) (state api.ServiceProblemState, why string) {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if !scheduler.Wanted(t) || t.OneOff != nil || t.Failures == 0 || t.Status.State != swarm.TaskStateRunning {
			continue
		}
		age := now.Sub(t.Status.Timestamp)
		if health.TroubleOf(health.StoredTask(t), age) == health.Recovering {
			return api.ServiceUnhealthy, "its tasks have failed repeatedly, and the last one has only just started"
		}
		if age < restartedFor {
			state, why = api.ServiceStarting, "a task has just been restarted after a failure"
		}
	}
	return state, why
}

// missesNewestDigest reports whether the spec that a service was rolled back from has another image under the same
// tag. The service then matches its stack file, and yet does not run the code that was pushed.
func missesNewestDigest(s *api.Service) bool {
	if s.Previous == nil {
		return false
	}
	failed, failedDigest, _ := strings.Cut(rolledback.Image(s.Previous), "@")
	runs, digest, _ := strings.Cut(rolledback.Image(&s.Spec), "@")
	return failed == runs && failedDigest != digest
}
