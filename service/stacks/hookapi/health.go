package hookapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// recoveryTime is how long a waiting call gives a failing service to recover, for example from a single crash.
const recoveryTime = 8 * time.Second

// ofHealth returns the result of a webhook call whose updates have all succeeded, or that had nothing to update. The call
// succeeds only if the webhook's services run.
func (w *waiter) ofHealth(c *control.Control, v *store.View, result api.HookResult) (_ api.HookResult, ended bool) {
	if d := w.imageDeployment(v); d != nil && d.Status.Result != api.ReleaseSucceeded {
		return finalResult(result, cmp.Or(d.Status.Problem, "the deployment was "+string(d.Status.Result)))
	}
	services := servicesOf(v, &w.hook.HookSpec)
	var failures []string
	// A recheck sets the newest version in a range directly. Such an update has no status until the orchestrator begins it.
	changing := slices.ContainsFunc(services, func(s *api.Service) bool {
		return !s.Rollout().Begun() && updatedTo(v, s.ID) != "" && w.hasChanged(s) && outdated(v, s)
	})
	for _, p := range serviceapi.Problems(c, v, services) {
		switch {
		case health.IsTransient(p):
			changing = true
		case p.State != api.ServiceRolledBack: // The tag may point to the running image again, which the call has checked.
			failures = append(failures, fmt.Sprintf("service %s: %s: %s", p.Service, p.State, p.Why))
		}
	}
	if len(failures) > 0 && w.failingSince.IsZero() {
		w.failingSince = c.Now()
	}
	if len(failures) > 0 && c.Now().Sub(w.failingSince) >= recoveryTime {
		return finalResult(result, failures...)
	}
	if len(failures) > 0 || changing {
		return result, false
	}
	for _, s := range services {
		if u := health.StoredUpdate(s); u.RolledBackAutomatically() && w.hasChanged(s) {
			failures = append(failures, fmt.Sprintf("service %s: %s", s.Spec.Name, u.Message))
		}
	}
	return finalResult(result, failures...)
}
