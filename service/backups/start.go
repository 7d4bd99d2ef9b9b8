package backups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

const (
	// A service counts as failed if it does not serve startTimeout after it may start, or failTimeout after its first failure.
	startTimeout, failTimeout = 20 * time.Minute, 2 * time.Minute
	// shortFailTimeout applies if data or an image is already known to be missing, and to replicas that no node has room for.
	shortFailTimeout = 10 * time.Second
	// stableTime is how long all services must serve. It catches those that have no health check, and exit at once.
	stableTime = 3 * time.Second
)

// starting is the state of one service in the last phase of a restore.
type starting struct {
	id    string
	after []api.Dependency
	// main is the name of the main service of a sidecar, or else the service's own. They can only start together.
	main             string
	since, failingAt time.Time
	overview         api.ServiceOverview
	serves, hasEnded bool
	isGivenUp        bool
	// hadFailed is set for a job whose failure is part of the backup. It does not run, so nothing waits for it.
	hadFailed bool
}

// startServices lets the services start, each after its dependencies, and waits until they serve or have failed.
func (r *restorer) startServices(ctx context.Context, status api.RestoreStatus) error {
	services := startingServices(r.View(), status.Stack)
	for _, s := range services {
		s.hadFailed = hadFailedAt(r.View(), s.id, status.SavedAt)
	}
	timeout := failTimeout
	if len(status.Problems) > 0 {
		timeout = shortFailTimeout
	}
	var settledAt time.Time
	for {
		pending, err := r.observe(services, timeout)
		if err != nil {
			return err
		}
		released := nextToStart(services, len(pending) == 0)
		var ids []string
		for _, s := range released {
			s.since, ids = time.Now(), append(ids, s.id)
		}
		if err := serviceapi.SetAwaitsRestore(ctx, r.Store, ids, false); err != nil {
			return err
		}
		switch {
		case len(pending) > 0:
			r.step("starting "+strings.Join(pending[:min(len(pending), 5)], ", "), 0)
			fallthrough
		case len(released) > 0:
			settledAt = time.Now()
		case time.Since(settledAt) >= stableTime:
			r.reportFailures(services)
			return nil
		}
		if !notify.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
}

// startingServices returns the services of a stack by name, or those of the cluster if stack is "".
func startingServices(v *store.View, stack string) map[string]*starting {
	services := map[string]*starting{}
	for s := range v.Services.All() {
		if stack != "" && s.Spec.Labels[api.StackLabel] != stack || s.Spec.Labels[api.VerificationLabel] != "" {
			continue
		}
		if p, isPreview := v.StackPreviews.One(store.ByName, deployedAs(s)); isPreview && !p.Until.After(time.Now()) {
			continue // The preview is being removed, and may have neither its data nor its images.
		}
		main := s
		for range api.MaxGroupSize {
			if owner, exists := v.Services.One(store.ByName, main.Spec.Labels[api.SidecarOfLabel]); exists {
				main = owner
			}
		}
		services[s.Spec.Name] = &starting{id: s.ID, main: main.Spec.Name}
	}
	for name := range v.Services.Keys(store.ByStack) {
		if name == "" || stack != "" && name != stack {
			continue
		}
		state, err := releaseapi.CurrentState(v, name)
		if err != nil {
			continue // Without the order, services restart until their dependencies are there.
		}
		for _, s := range state.Services {
			if known := services[s.Name]; known != nil {
				known.after = s.After
			}
		}
	}
	return services
}

// observe updates the state of the services that may start, and returns the names of those that are still starting.
func (r *restorer) observe(services map[string]*starting, timeout time.Duration) (pending []string, _ error) {
	overview, err := serviceapi.Overview(r.Control, "")
	if err != nil {
		return nil, err
	}
	v := r.View()
	for _, o := range overview.Services {
		s := services[o.Name]
		service, exists := v.Services.Get(o.ID)
		if s == nil || !exists || s.since.IsZero() {
			continue
		}
		s.overview, s.hasEnded = o, s.hadFailed || o.Idle != "" || serviceapi.JobCompleted(v, service)
		s.serves = s.hasEnded || o.Running >= o.Desired && o.Condition != api.Failing && !isAwaitedJob(services, o.Name)
		if s.failingAt.IsZero() && (o.Condition == api.Failing || o.Condition == api.Waiting) {
			s.failingAt = time.Now()
		}
		limit := timeout
		if o.Condition == api.Waiting && o.Running > 0 {
			limit = shortFailTimeout
		}
		isTrying := o.Condition == api.Updating && !hasFailedTask(v, s)
		s.isGivenUp = time.Since(s.since) > startTimeout || !s.failingAt.IsZero() && time.Since(s.failingAt) > limit && !isTrying
		if !s.serves && !s.isGivenUp {
			pending = append(pending, o.Name)
		}
	}
	maps.DeleteFunc(services, func(_ string, s *starting) bool {
		_, exists := v.Services.Get(s.id)
		return !exists
	})
	return pending, nil
}

// hasFailedTask reports whether a task of a service has failed since the service may start.
func hasFailedTask(v *store.View, s *starting) bool {
	for t := range v.Tasks.By(store.ByService, s.id) {
		if t.Attempts > 0 && t.CreatedAt.After(s.since) {
			return true
		}
	}
	return false
}

// hadFailedAt reports whether a service is a job that had failed for good at a given time.
func hadFailedAt(v *store.View, id string, at time.Time) bool {
	for t := range v.Tasks.By(store.ByService, id) {
		if t.OneOff == nil && (!api.Terminal(t.Status.State) || t.CreatedAt.After(at)) {
			return false
		}
	}
	s, exists := v.Services.Get(id)
	return exists && serviceapi.JobFailed(v, s)
}

// isAwaitedJob reports whether another service depends on the completion of a service.
func isAwaitedJob(services map[string]*starting, name string) bool {
	for _, s := range services {
		if slices.ContainsFunc(s.after, func(d api.Dependency) bool {
			return d.Service == name && d.Condition == "service_completed_successfully"
		}) {
			return true
		}
	}
	return false
}

// nextToStart returns the waiting services whose dependencies serve or have failed. If nothing is in progress and no
// service qualifies, the dependencies form a cycle, and all are returned.
func nextToStart(services map[string]*starting, isIdle bool) []*starting {
	var waiting []*starting
	isBlocked := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		if !s.since.IsZero() {
			continue
		}
		waiting = append(waiting, s)
		for _, d := range s.after {
			if needed := services[d.Service]; needed != nil && needed.main != s.main && !needed.serves && !needed.isGivenUp {
				isBlocked[s.main] = true
			}
		}
	}
	next := slices.DeleteFunc(slices.Clone(waiting), func(s *starting) bool { return isBlocked[s.main] })
	if len(next) == 0 && isIdle {
		return waiting
	}
	return next
}

func (r *restorer) reportFailures(services map[string]*starting) {
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		o := s.overview
		why := cmp.Or(o.Why, fmt.Sprintf(`see "shoal service explain %s"`, name))
		switch {
		case s.hadFailed:
			r.note(`job %s had already failed when the backup was made: to run it, use "shoal service update --force %[1]s"`, name)
		case s.serves:
		case o.Running > 0 && o.Condition == api.Waiting:
			r.note("service %s runs only %d of %d tasks: %s", name, o.Running, o.Desired, why)
		default:
			r.problem("service %s does not serve: %s", name, why)
		}
	}
}
