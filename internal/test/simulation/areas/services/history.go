package services

import (
	"reflect"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/health"
)

// history is what the checkers remember about the cluster's state and about the containers. The area's lock guards it.
type history struct {
	state    *store.View // the state that was observed last
	tasks    map[string]*task
	services map[string]*service // by name
	// nodeChanged has the last change of a node's status or spec, by the name of its host.
	nodeChanged map[string]time.Time
}

// task is a task as it was last stored, and what its container has done.
type task struct {
	*api.Task
	spec *swarm.ServiceSpec // the spec of its revision

	host *world.Host // nil until the container is created
	app  engine.App
	// These are zero until the container gets that far. They belong to its last run.
	started, served, signaled, exited time.Time
	hasHealthCheck                    bool
	exitCode                          int

	wasRunning  bool      // its node has reported it as running, before it was told to stop
	ranDeaf     bool      // it did not listen at that time
	toldToStop  time.Time // when the leader decided that its node must stop it
	stopAllowed bool      // the guarantee allowed that decision
}

type service struct {
	*api.Service
	// changes has the times at which a user, the autoscaler or an automatic update created, changed or removed the
	// service. Automatic rollbacks are left out, because they belong to the update that has failed.
	changes []time.Time
	// crashed is when a container of the service last exited without a stop signal.
	crashed time.Time
}

func (h *history) service(name string) *service {
	if h.services[name] == nil {
		h.services[name] = &service{}
	}
	return h.services[name]
}

// changesSince returns how often a service was changed from a time on.
func (h *history) changesSince(name string, since time.Time) int {
	return len(slices.DeleteFunc(slices.Clone(h.service(name).changes), since.After))
}

// anyNodeChangedSince reports whether the status or the spec of any node has changed from a time on.
func (h *history) anyNodeChangedSince(since time.Time) bool {
	for _, at := range h.nodeChanged {
		if !at.Before(since) {
			return true
		}
	}
	return false
}

// observe records a new state, and returns the tasks that it tells to stop.
func (h *history) observe(state *store.View) (stopped []*task) {
	if state == h.state {
		return nil
	}
	h.observeNodes(state)
	h.observeServices(state)
	h.state = state
	for stored := range state.Tasks.All() {
		t := h.tasks[stored.ID]
		revision, known := state.Revisions.Get(stored.Revision)
		if !known || t != nil && t.Task == stored {
			continue
		}
		if t == nil {
			t = &task{}
			h.tasks[stored.ID] = t
		}
		t.Task, t.spec = stored, &revision.Spec
		mustRun := isWanted(stored.ForNode())
		if isWanted(stored) && stored.Status.State == swarm.TaskStateRunning && !t.wasRunning {
			t.wasRunning, t.ranDeaf = true, t.served.IsZero()
		}
		if !mustRun && t.toldToStop.IsZero() {
			t.toldToStop = time.Now()
			stopped = append(stopped, t)
		}
	}
	return stopped
}

func (h *history) observeNodes(state *store.View) {
	for n := range state.Nodes.All() {
		old, known := h.state.Nodes.Get(n.ID)
		if old == n {
			continue
		}
		if !known || old.Status.State != n.Status.State || old.NoEngine != n.NoEngine || !reflect.DeepEqual(old.Spec, n.Spec) {
			h.nodeChanged[n.Description.Hostname] = time.Now()
		}
	}
	for old := range h.state.Nodes.All() {
		if _, exists := state.Nodes.Get(old.ID); !exists {
			h.nodeChanged[old.Description.Hostname] = time.Now()
		}
	}
}

func (h *history) observeServices(state *store.View) {
	for stored := range state.Services.All() {
		s := h.service(stored.Spec.Name)
		if s.Service == stored {
			continue
		}
		update := health.StoredUpdate(stored)
		automatic := update.Rollback() && (update.Reason.Code == api.ReasonTaskFailed || update.BeforeFailed())
		if s.Service == nil || !automatic && !reflect.DeepEqual(s.Spec, stored.Spec) {
			s.changes = append(s.changes, time.Now())
		}
		s.Service = stored
	}
	for name, s := range h.services {
		if _, exists := state.Services.One(store.ByName, name); !exists && s.Service != nil {
			s.Service, s.changes = nil, append(s.changes, time.Now())
		}
	}
}

// observeContainer records an event of a task's container.
func (h *history) observeContainer(t *task, host *world.Host, event engine.Event) {
	c := event.Container
	t.host, t.app = host, c.App
	switch event.Kind {
	case engine.Started:
		t.started, t.hasHealthCheck = time.Now(), c.Health != ""
		t.served, t.signaled, t.exited = time.Time{}, time.Time{}, time.Time{}
	case engine.Serving:
		t.served = time.Now()
	case engine.StopRequested:
		t.signaled = time.Now()
	case engine.Exited:
		t.exited, t.exitCode = time.Now(), c.ExitCode
		if t.signaled.IsZero() && t.OneOff == nil {
			h.service(t.spec.Name).crashed = time.Now()
		}
	}
}

// others returns the other tasks that the slot of a task has or has had.
func (h *history) others(t *task) []*task {
	return h.tasksWhere(func(o *task) bool {
		return o != t && o.ServiceID == t.ServiceID && play.SlotOf(o.Task) == play.SlotOf(t.Task)
	})
}

// tasksWhere returns the tasks, without one-off tasks, that a filter accepts.
func (h *history) tasksWhere(accept func(*task) bool) (found []*task) {
	for _, t := range h.tasks {
		if t.OneOff == nil && accept(t) {
			found = append(found, t)
		}
	}
	return found
}

func (t *task) runs() bool { return !t.started.IsZero() && t.exited.IsZero() }

// String returns the name of the task's container, with a short ID.
func (t *task) String() string {
	name := api.TaskName(t.spec.Name, t.Task)
	return name[:len(name)-max(0, len(t.ID)-6)]
}

func isWanted(t *api.Task) bool { return api.Before(t.DesiredState, swarm.TaskStateShutdown) }

// disturbedSince reports whether the adversary has disturbed any host, or the operator has replaced the cluster's
// state, at any moment since a time.
func disturbedSince(r *play.Run, since time.Time) bool {
	return r.Facts.HeldSince(since, play.Fact{Kind: play.Fault}) || r.Facts.HeldSince(since, play.Fact{Kind: play.StateReplaced})
}

func isRetired(r *play.Run, h *world.Host) bool {
	return r.Facts.Holds(play.Fact{Kind: play.Retired, Host: h.Name})
}

func ago(d time.Duration) time.Time { return time.Now().Add(-d) }
