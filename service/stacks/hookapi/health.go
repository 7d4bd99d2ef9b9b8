package hookapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// recoveryTime is how long a waiting call gives a failing service to recover, for example from a single crash.
const recoveryTime = 8 * time.Second

// ofServices returns the result of a webhook call whose deployment, if it has one, has ended. The call succeeds only if no
// update has failed since the call, and the webhook's services run.
func (w *waiter) ofServices(c *control.Control, v *store.View, result api.HookResult) (_ api.HookResult, ended bool) {
	if d := w.imageDeployment(v); d != nil && d.Status.Result != api.ReleaseSucceeded {
		return finalResult(result, w.hook.Problem, cmp.Or(d.Status.Problem, "the deployment was "+string(d.Status.Result)))
	}
	services := servicesOf(v, &w.hook.HookSpec)
	var failures []string
	for _, s := range services {
		since, current := w.rolloutsSinceCall(s), s.Rollout()
		if len(since) > 0 && current.InProgress() || current.Phase == api.RolloutPending && hasOutdatedTasks(v, s) {
			return result, false
		}
		if u, hasFailed := failedUpdate(s, since); hasFailed {
			failures = append(failures, fmt.Sprintf("service %s: %s", s.Spec.Name, u.Message))
		}
	}
	if w.hook.Problem != "" || len(failures) > 0 {
		return finalResult(result, slices.Insert(failures, 0, w.hook.Problem)...)
	}
	isChanging := false
	for _, p := range serviceapi.Problems(c, v, services) {
		switch {
		case health.IsTransient(p):
			isChanging = true
		case p.State != api.ServiceRolledBack: // The tag may point to the running image again, which the call has checked.
			failures = append(failures, fmt.Sprintf("service %s: %s: %s", p.Service, p.State, p.Why))
		}
	}
	if len(failures) == 0 && !isChanging {
		return finalResult(result)
	}
	if len(failures) > 0 && w.failingSince.IsZero() {
		w.failingSince = c.Now()
	}
	if len(failures) > 0 && c.Now().Sub(w.failingSince) >= recoveryTime {
		return finalResult(result, failures...)
	}
	return result, false
}

func (w *waiter) rolloutsSinceCall(s *api.Service) api.Rollouts {
	if w.hook.Before == nil {
		return nil
	}
	if fromLast := s.Rollouts.From(w.hook.Before.Rollouts[s.ID]); fromLast != nil {
		return fromLast[1:]
	}
	return s.Rollouts
}

// failedUpdate returns how the first of a service's rollouts since the call has ended, and reports whether it has failed.
func failedUpdate(s *api.Service, since api.Rollouts) (_ health.Update, hasFailed bool) {
	u := health.StoredUpdate(s)
	switch {
	case len(since) == 0:
		return u, false
	case since[0].Release != "": // The deployment has given its result, possibly after a second attempt.
		return u, u.RolledBackAutomatically()
	}
	if r := health.Outcome(since, since[0].ID); r != nil {
		u = health.NewUpdate(r.UpdateStatus(), &r.Reason)
	}
	return u, u.Failed()
}

// hasOutdatedTasks reports whether a service has tasks that an update is about to replace.
func hasOutdatedTasks(v *store.View, s *api.Service) bool {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff == nil && t.Revision != s.Revision && t.DesiredState == swarm.TaskStateRunning && !api.Terminal(t.Status.State) {
			return true
		}
	}
	return false
}
