package routeapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
)

// Health returns the facts that determine whether the routes of a service serve.
func Health(v *store.View, s *api.Service) health.Routes {
	return health.StoredRoutes(s, v.Tasks.By(store.ByService, s.ID), func(id string) bool {
		n, ok := v.Nodes.Get(id)
		return !ok || n.Status.State == swarm.NodeStateDown
	})
}

const (
	// trafficEvery is the interval at which the leader asks the nodes for the responses of routes.
	// updateTrafficEvery applies while a service with routes is updated, whose monitor period is short. It also applies
	// for afterErrors once a route has begun or ceased to fail, so that both its recovery and a relapse show at once.
	trafficEvery       = 10 * time.Second
	updateTrafficEvery = time.Second
	afterErrors        = 5 * time.Minute
)

// WatchTraffic records in each service whether its routes answer mostly with errors. It runs while this manager
// is the leader. It asks no node while there are no routes, and writes only when a problem begins or ends.
func WatchTraffic(ctx context.Context, c *control.Control) error {
	if c.Traffic == nil {
		return nil
	}
	var (
		seen               *store.View
		routed, updating   bool
		failing            int
		askedAt, changedAt time.Time
	)
	services := c.Store.Watch(api.KindService)
	defer services.Close()
	for ctx.Err() == nil {
		services.Take()
		wasUpdating := updating // Ask once more after an update, because a webhook may be waiting for its result.
		wereFailing := failing
		if v := c.View(); v != seen {
			seen = v
			routed, updating, failing = hasRoutes(v)
		}
		if failing != wereFailing {
			changedAt = time.Now()
		}
		isUrgent := updating || routed && time.Since(changedAt) < afterErrors
		isDue := !time.Now().Truncate(trafficEvery).Equal(askedAt.Truncate(trafficEvery))
		if routed && (isUrgent || wasUpdating || isDue) {
			askedAt = time.Now()
			if err := CheckTraffic(ctx, c); err != nil && ctx.Err() == nil {
				c.Log.Warn("cannot record the errors of a route; retrying", zap.Error(err))
			}
		}
		var next <-chan time.Time
		if isUrgent {
			next = poll.Next(updateTrafficEvery)
		} else if routed {
			next = poll.Next(trafficEvery)
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-services.Ready(): // Changes are collected, because hasRoutes reads all services.
			notify.Sleep(ctx, poll.Delay(updateTrafficEvery))
		}
	}
	return nil
}

// hasRoutes reports whether any service has routes or a record of errors to remove, whether such a service is being updated,
// and how many have such a record.
func hasRoutes(v *store.View) (routed, updating bool, failing int) {
	for s := range v.Services.All() {
		if s.Spec.Labels[api.HTTPLabel] != "" || s.RouteErrors != nil {
			routed, updating = true, updating || isUpdating(s)
		}
		if s.RouteErrors != nil {
			failing++
		}
	}
	return routed, updating, failing
}

// isUpdating is false during a rollback, which errors must not stop, and while a service starts or stops.
func isUpdating(s *api.Service) bool {
	return s.Rollout().Is(api.RolloutUpdate, api.RolloutRunning)
}

// CheckTraffic asks the nodes once, and stores what has changed.
func CheckTraffic(ctx context.Context, c *control.Control) error {
	v := c.View()
	var nodes []string
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !n.Metered() {
			nodes = append(nodes, n.ID)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	watched := map[string]bool{}
	for s := range v.Services.All() {
		if s.RouteErrors != nil || s.Spec.Labels[api.HTTPLabel] != "" && isUpdating(s) {
			watched[s.ID] = true
		}
	}
	ask := func() map[string][]api.RouteTraffic {
		return c.Traffic.RouteTraffic(ctx, api.RouteQuestion{Services: slices.Sorted(maps.Keys(watched))}, nodes)
	}
	answers, listed := ask(), len(watched)
	for _, routes := range answers {
		for _, r := range routes {
			watched[r.Service] = true
		}
	}
	if len(watched) > listed {
		answers = ask() // Nodes without errors have left these services out, but their responses count, too.
	}
	if len(answers) == 0 {
		return nil
	}
	byService := map[string][]api.RouteTraffic{}
	for _, routes := range answers {
		for _, r := range routes {
			byService[r.Service] = append(byService[r.Service], r)
		}
	}
	for id := range watched {
		if err := recordErrors(ctx, c, id, byService[id]); err != nil {
			return err
		}
	}
	return nil
}

// recordErrors updates a service's record of failing routes.
func recordErrors(ctx context.Context, c *control.Control, id string, answers []api.RouteTraffic) error {
	changed := func(v *store.View) *api.Service {
		s, ok := v.Services.Get(id)
		if !ok {
			return nil
		}
		now := c.Now().UTC()
		next := health.NextRouteErrors(s.RouteErrors, trafficOf(v, s, answers, now), now)
		if next == s.RouteErrors {
			return nil
		}
		s = api.Clone(s)
		s.RouteErrors = next
		return s
	}
	if changed(c.View()) == nil {
		return nil
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if s := changed(&tx.View); s != nil {
			return tx.Put(s)
		}
		return nil
	})
}

// trafficOf sums up the answers of all nodes for one service. A service that has no tasks on purpose has no
// traffic to evaluate.
func trafficOf(v *store.View, s *api.Service, answers []api.RouteTraffic, now time.Time) health.Traffic {
	t := health.Traffic{Routes: map[string]api.Responses{}, NewTasks: map[string]api.Responses{}}
	if s.Settings().Stopped || s.Spec.Mode.Replicated != nil && api.Replicas(s.Spec.Mode) == 0 {
		return t
	}
	for task := range v.Tasks.By(store.ByService, s.ID) {
		trouble := health.TroubleOf(health.StoredTask(task), now.Sub(task.UpdatedAt))
		t.InCrashLoop = t.InCrashLoop || trouble == health.CrashLoop || trouble == health.Recovering
	}
	// For a minute after an update, the counts of a route still include the errors of the tasks that were replaced.
	rollout := s.Rollout()
	justUpdated := rollout.Begun() && rollout.Phase == api.RolloutFinished && now.Sub(rollout.EndedAt) < time.Minute
	for _, a := range answers {
		responses := a.Responses
		if justUpdated {
			responses = ofPresentTasks(v, a)
		}
		t.Routes[a.Route] = health.AddResponses(t.Routes[a.Route], responses)
	}
	if !isUpdating(s) {
		return t
	}
	t.Rollout = rollout.ID
	for _, a := range answers {
		for id, responses := range a.Tasks {
			task, ok := v.Tasks.Get(id)
			if ok && task.Revision == s.Revision && rollout.Created(task) {
				t.NewTasks[id] = health.AddResponses(t.NewTasks[id], responses)
			}
		}
	}
	return t
}

// ofPresentTasks sums up the responses of the tasks that should still run.
func ofPresentTasks(v *store.View, a api.RouteTraffic) (sum api.Responses) {
	for id, responses := range a.Tasks {
		if task, ok := v.Tasks.Get(id); ok && task.DesiredState == swarm.TaskStateRunning {
			sum = health.AddResponses(sum, responses)
		}
	}
	return sum
}
