package nodes

import (
	"context"
	"maps"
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

// The checker "maintenance" requires that an upgrade, a change of role or a rotation of the root CA neither stops nor replaces a
// container. The checker "serving" would accept that if a replacement took over.

// reactionTime is how long after an operation the checker waits for a container to stop.
const reactionTime = 3 * time.Second

// containers has the containers that served at the beginning of an operation, and that had no reason to stop.
type containers struct {
	began     time.Time
	state     *store.View
	downtimes int64
	steady    []play.Container
}

func (a *area) noteContainers(r *play.Run) containers {
	noted := containers{began: time.Now(), state: r.State(), downtimes: a.downtimes.Load()}
	if !isUndisturbed(r, noted.began) {
		return noted
	}
	running := r.Running("")
	for _, c := range running {
		t, exists := noted.state.Tasks.Get(c.Labels[play.TaskLabel])
		if exists && c.Serving && a.isWorking(c.Host) && isSteady(noted.state, t) && !ownerHasExited(noted.state, t, running) {
			noted.steady = append(noted.steady, c)
		}
	}
	return noted
}

// ownerHasExited reports whether a sidecar is about to restart, because a task that it runs beside has no container.
func ownerHasExited(state *store.View, t *api.Task, running []play.Container) bool {
	for t.Sidecar != nil {
		owner, exists := state.Tasks.Get(t.Sidecar.Owner)
		if !exists || !slices.ContainsFunc(running, func(c play.Container) bool { return c.Labels[play.TaskLabel] == owner.ID }) {
			return true
		}
		t = owner
	}
	return false
}

// isSteady reports whether a task's service has converged, and the task has no reason to stop.
func isSteady(state *store.View, t *api.Task) bool {
	s, exists := state.Services.Get(t.ServiceID)
	n, isMember := state.Nodes.Get(t.NodeID)
	if !exists || !isMember || play.IsJob(s) || t.OneOff != nil || t.Leave || t.DesiredState != swarm.TaskStateRunning {
		return false
	}
	// An exclusive task stops if its lease expires while its daemon restarts.
	if api.NeedsLease(&s.Spec) || s.Settings().Stopped || health.StoredUpdate(s).InProgress() || t.Revision != s.Revision {
		return false
	}
	wanted := 0
	for o := range state.Tasks.By(store.ByService, s.ID) {
		if api.Before(o.DesiredState, swarm.TaskStateShutdown) {
			wanted++
			if o.Status.State != swarm.TaskStateRunning {
				return false
			}
		}
	}
	hasConverged := s.Spec.Mode.Global != nil || wanted == api.Replicas(s.Spec.Mode)
	return hasConverged && n.Spec.Availability != swarm.NodeAvailabilityDrain && play.MeetsConstraints(n, &s.Spec) &&
		!volumesChange(state, t, groupData(state, t))
}

// groupData returns the data that keeps a task on its node. A service and its sidecars move together.
func groupData(state *store.View, t *api.Task) []api.TaskVolume {
	data := t.PinnedData()
	own, _ := state.Services.Get(t.ServiceID)
	for other := range state.Tasks.By(store.ByNode, t.NodeID) {
		s, exists := state.Services.Get(other.ServiceID)
		if exists && s.ID != own.ID && state.MainOf(s).ID == state.MainOf(own).ID {
			data = append(data, other.PinnedData()...)
		}
	}
	return data
}

func volumesChange(state *store.View, t *api.Task, data []api.TaskVolume) bool {
	return slices.ContainsFunc(data, func(mounted api.TaskVolume) bool {
		v, exists := state.Volumes.One(store.ByName, mounted.Name)
		return !exists || v.Operation != nil || v.Problem != "" || v.Lost != "" || v.Home != t.NodeID
	})
}

// checkContainers requires that the noted containers still run, unless something else than the operation explains their
// end. The operation itself has had a number of downtimes.
func (a *area) checkContainers(r *play.Run, noted containers, downtimes int, operation string) {
	if len(noted.steady) == 0 {
		return
	}
	time.Sleep(reactionTime)
	if !isCalm(r, noted.began) || a.downtimes.Load() != noted.downtimes+int64(downtimes) || a.tasksWereMovedSince(noted.began) {
		return
	}
	r.Reach("checked: containers ran through maintenance")
	for _, c := range noted.steady {
		name := c.Labels[play.ServiceLabel]
		t, _ := noted.state.Tasks.Get(c.Labels[play.TaskLabel])
		s, exists := r.State().Services.Get(t.ServiceID)
		n, isMember := r.State().Nodes.Get(t.NodeID)
		mustLeave := exists && isMember && !play.MeetsConstraints(n, &s.Spec) // A constraint can name the node's role.
		isExplained := !exists || mustLeave || s.Revision != t.Revision || volumesChange(r.State(), t, groupData(noted.state, t)) ||
			ownerHasExited(noted.state, t, r.Running("")) || // This loop checks the owner too, if it had no reason to stop.
			r.Facts.HeldSince(noted.began, play.Fact{Kind: play.StopAsked, Service: name, Host: c.Host.Name}) ||
			r.Facts.HeldSince(noted.began, play.Fact{Kind: play.Retired, Host: c.Host.Name})
		if !isExplained && a.wasSignaled(c.ID) {
			r.Violationf(continuityChecker, "container %s on %s was stopped during %s", c.Name, c.Host.Name, operation)
		}
	}
}

// watchStops records which containers shoal has stopped, and when a user last asked for something that may stop tasks.
func (a *area) watchStops(r *play.Run) {
	a.signaled = map[string]bool{}
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		if event.Kind == engine.StopRequested {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.signaled[event.Container.ID] = true
		}
	})
	last := store.New().View()
	r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, _ *world.Host, view *store.View) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if movesTasks(last, view) {
			a.tasksMovedAt = time.Now()
		}
		last = view
	})
}

// movesTasks reports whether a change of the state is one by which users stop or move tasks, even if they undo it soon.
func movesTasks(old, now *store.View) bool {
	for s := range now.Services.All() {
		if was, existed := old.Services.Get(s.ID); existed && was != s && !reflect.DeepEqual(was.Spec, s.Spec) {
			return true
		}
	}
	for n := range now.Nodes.All() {
		was, existed := old.Nodes.Get(n.ID)
		if existed && (was.Spec.Availability != n.Spec.Availability || !maps.Equal(was.Spec.Labels, n.Spec.Labels)) {
			return true
		}
	}
	for t := range now.Tasks.All() {
		if t.Leave && t.DesiredState == swarm.TaskStateRunning {
			return true
		}
	}
	return false
}

func (a *area) tasksWereMovedSince(t time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.tasksMovedAt.Before(t)
}

func (a *area) wasSignaled(containerID string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.signaled[containerID]
}
