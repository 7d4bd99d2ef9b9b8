package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func routedTo(port string) option {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{"shoal.http": "web.test", "shoal.http.port": port}
	}
}

func (w *world) editService(edit func(s *api.Service)) {
	w.update(func(tx *store.Tx) error {
		old, _ := tx.Services.Get("web")
		s := api.Clone(old)
		edit(s)
		return tx.Put(s)
	})
}

// reroute changes only the port of the service's route, in the same way as the cluster API does.
func (w *world) reroute(port string) {
	w.editService(func(s *api.Service) {
		before := s.Spec
		s.Previous, s.PreviousRevision = &before, s.Revision
		routedTo(port)(&s.Spec)
		MarkRouteChange(s, &before)
		RequestRollout(s, w.service(), time.Now())
	})
}

// checkRoutes reports for each running task what its node would find if the task listened on the given ports.
func (w *world) checkRoutes(listens ...uint16) {
	spec := w.service().Spec
	found := &api.RouteProbe{Digest: api.RouteDigest(spec.Labels), Open: routePorts(&spec)}
	if !slices.Contains(listens, found.Open[0]) {
		found.Open, found.Closed, found.Others, found.Overdue = nil, found.Open, listens, true
	}
	w.update(func(tx *store.Tx) error {
		for _, t := range w.tasks(isRunning) {
			t = api.Clone(t)
			t.Listening = &api.Listening{Route: found}
			if err := tx.Put(t); err != nil {
				return err
			}
		}
		return nil
	})
	w.wait(time.Second)
}

// TestRouteChange changes only the port of a route, so that no task is replaced.
func TestRouteChange(t *testing.T) {
	for _, c := range []struct {
		action, port string
		state        swarm.UpdateState
		ends         string // the port of the route in the end
	}{
		{swarm.UpdateFailureActionRollback, "8080", swarm.UpdateStateCompleted, "8080"},
		{swarm.UpdateFailureActionRollback, "81", swarm.UpdateStateRollbackCompleted, "80"},
		{swarm.UpdateFailureActionPause, "81", swarm.UpdateStatePaused, "81"},
		{swarm.UpdateFailureActionContinue, "81", swarm.UpdateStateCompleted, "81"},
	} {
		t.Run(c.action+" "+c.port, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(3, "v1", routedTo("80"), updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: c.action}))
				w.wait(time.Minute)
				w.checkRoutes(80, 8080)
				w.reroute(c.port)
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStateUpdating, "") // The nodes have not checked the new port yet.
				w.depose()
				w.lead()
				w.checkRoutes(80, 8080)
				w.wait(time.Minute)
				w.checkRoutes(80, 8080) // A rollback changes the port again.
				w.wait(time.Minute)
				w.expectUpdate(c.state, "")
				s := w.service()
				failed := s.Rollout().Reason.Code == api.ReasonTaskFailed || s.Rollout().Reason.Failures > 0
				if s.Spec.Labels["shoal.http.port"] != c.ends || failed != (c.port == "81") {
					t.Errorf("labels %v, reason %+v", s.Spec.Labels, s.Rollout().Reason)
				}
				if fallsBack := s.RouteChange != nil && *s.RouteChange.FormerPort == 80; fallsBack != (c.state == swarm.UpdateStatePaused) {
					t.Errorf("route change %+v in state %s", s.RouteChange, c.state)
				}
				if n := len(w.tasks(func(*api.Task) bool { return true })); n != 3 {
					t.Errorf("tasks were replaced%s", w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}

// TestRouteChangeWithoutReports checks that an update does not wait for reports that never come.
func TestRouteChangeWithoutReports(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(2, "v1", routedTo("80"))
		w.wait(time.Minute)
		w.reroute("81")
		w.wait(defaultMonitor + time.Second)
		w.expectUpdate(swarm.UpdateStateCompleted, "")
	})
}

// TestNewTasksMustServeTheRoute checks that new tasks inherit the duty to listen from tasks with a health
// check, also if the port of the route was corrected without a new revision.
func TestNewTasksMustServeTheRoute(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(1, "v1", routedTo("81"))
		w.wait(time.Minute)
		w.reroute("80")
		w.checkRoutes(80)
		w.scale(2)
		w.wait(time.Minute)
		added := w.tasks(func(t *api.Task) bool { return t.Slot == 2 })
		if len(added) != 1 || !slices.Equal(added[0].MustListen, []uint16{80}) {
			t.Errorf("new tasks: %+v", added)
		}
	})
}

func TestUpdateWithRouteErrors(t *testing.T) {
	for name, c := range map[string]struct {
		final   bool
		state   swarm.UpdateState
		running string
	}{
		"the new tasks recover":      {false, swarm.UpdateStateCompleted, "1:2 2:2"},
		"the new tasks are at fault": {true, swarm.UpdateStateRollbackCompleted, "1:1 2:1"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				config := swarm.UpdateConfig{Parallelism: 1, Delay: 20 * time.Second, FailureAction: swarm.UpdateFailureActionRollback}
				w.create(2, "v1", routedTo("80"), updating(config))
				w.wait(time.Minute)
				w.change("v2")
				w.wait(10 * time.Second)
				blame := api.RouteBlame{Rollout: w.service().Rollout().ID, Task: "t", Since: time.Now()}
				w.editService(func(s *api.Service) { s.RouteErrors = &api.RouteErrors{Blame: new(blame)} })
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStateUpdating, "")
				w.expectRunning("1:2 2:1")
				w.editService(func(s *api.Service) {
					s.RouteErrors = nil
					if c.final {
						blame.Final = true
						s.RouteErrors = &api.RouteErrors{Blame: &blame}
					}
				})
				w.wait(time.Minute)
				w.expectUpdate(c.state, "")
				w.expectRunning(c.running)
				if why := w.service().Rollout().Reason; (why.Code == api.ReasonTaskFailed) != c.final {
					t.Errorf("reason %+v", why)
				}
			})
		})
	}
}

// TestRollbackOnlyIfItRepairsTheRoute updates a service whose new tasks do not listen on the port of its route.
func TestRollbackOnlyIfItRepairsTheRoute(t *testing.T) {
	for name, c := range map[string]struct {
		listened uint16 // the port on which the old task listened
		state    swarm.UpdateState
		running  string
	}{
		"the old task served":       {81, swarm.UpdateStateRollbackCompleted, "1:1"},
		"the old task never served": {80, swarm.UpdateStatePaused, "1:2"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				config := swarm.UpdateConfig{Parallelism: 1, Monitor: time.Minute, FailureAction: swarm.UpdateFailureActionRollback}
				w.create(1, "v1", routedTo("81"), updating(config))
				w.wait(2 * time.Minute)
				w.checkRoutes(c.listened)
				w.change("v2")
				w.wait(30 * time.Second)
				w.checkRoutes(80)
				w.wait(2 * time.Minute)
				w.expectUpdate(c.state, "")
				w.expectRunning(c.running)
			})
		})
	}
}
