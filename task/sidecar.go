package task

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/lease"
)

// The node orders the starts and stops within a group of sidecars (see api.SidecarOfLabel), so the order also holds
// without managers. A container that shares a namespace with its owner's container is stopped when that container exits,
// because the owner's next container has new namespaces.

// groupEntry is the worker's state for a task that shares a namespace with its owner's task. Each start resets it.
type groupEntry struct {
	// ownerPID is the process of the owner's container whose namespaces the task has joined, or 0.
	ownerPID int
	// lostOwner is set once that process has exited, or is about to be stopped.
	lostOwner bool
}

// sidecarStopWithin is how long a stopping owner waits for the managers to stop its sidecars, which they do in a later
// write.
const sidecarStopWithin = time.Second

// findSidecars lists the sidecars of a new state. A task without an assignment is stopped in no particular order.
func (l *loop) findSidecars() {
	l.sidecars = nil
	for id, a := range l.state.Tasks {
		if a.Task.Sidecar != nil && !api.Terminal(a.Task.Status.State) {
			l.sidecars = append(l.sidecars, l.tasks[id])
		}
	}
}

// markSidecarsDirty marks the tasks whose owner's task has changed.
func (l *loop) markSidecarsDirty() {
	for _, e := range l.sidecars {
		if _, changed := l.dirty[l.namespaceOwner(e)]; changed {
			l.markDirty(e)
		}
	}
}

func (e *entry) sharesNamespace() bool {
	return e.assignment != nil && e.assignment.Task.Shares().Any()
}

func (e *entry) containerRuns() bool { return e.container != nil && e.container.Phase == Running }

// isActive reports whether the container of a task runs, or one of its pre_start hooks.
func (e *entry) isActive() bool { return situation{container: e.container}.running() }

// namespaceOwner returns the task whose namespaces a task shares, or nil.
func (l *loop) namespaceOwner(e *entry) *entry {
	if !e.sharesNamespace() {
		return nil
	}
	return l.tasks[e.assignment.Task.Sidecar.Owner]
}

// followOwner notices that the container whose namespaces a task shares has exited or was restarted.
func (l *loop) followOwner(e *entry) {
	if !e.sharesNamespace() || !l.listed {
		return
	}
	owner := l.namespaceOwner(e)
	switch {
	case !e.isActive():
		// The managers remove a waiting task together with its owner's task, but not a one-off task.
		waits := e.assignment.Task.OneOff != nil && api.Before(e.status.State, swarm.TaskStateStarting)
		e.group.lostOwner = e.group.lostOwner || waits && (owner == nil || owner.leaving())
	case owner != nil && !owner.seen:
	case owner == nil || !owner.containerRuns():
		e.group.lostOwner = true
	case e.group.ownerPID == 0:
		e.group.ownerPID = owner.container.PID
	case e.group.ownerPID != owner.container.PID:
		e.group.lostOwner = true
	}
}

// hookOutlivesOwner reports whether a post_start hook keeps a task from being stopped with its owner.
func (l *loop) hookOutlivesOwner(e *entry) bool {
	if e.busy != postStart {
		return false
	}
	l.followOwner(e)
	return e.group.lostOwner
}

// stopsForOwner reports whether an action stops a container that has lost its owner.
func (e *entry) stopsForOwner(do action) bool { return do == stop && e.group.lostOwner }

// withoutOwner returns the next step of a task that has lost its owner. The task has not failed, so without managers it
// starts again with its owner, whatever its restart policy.
func (s situation) withoutOwner(now time.Time) step {
	if s.running() {
		return step{do: stop}
	}
	s.policy = nil
	if s.container != nil && s.restartable() {
		return s.restart(now)
	}
	return s.become(swarm.TaskStateShutdown, "stopped with its owner", "", now)
}

// waitsForGroup reports whether an action must wait for another task of the group.
func (l *loop) waitsForGroup(e *entry, do action, now time.Time) (waits bool) {
	if len(l.sidecars) == 0 || e.assignment == nil {
		return false
	}
	switch do {
	case create:
		owner := l.namespaceOwner(e)
		waits = e.sharesNamespace() && (owner == nil || owner.container == nil)
	case start:
		why := l.startObstacle(e)
		l.showGroupWait(e, why)
		waits = why != "" || l.releaseNamespaces(e, now)
	case stop:
		waits = l.stopsLater(e, now) || l.releaseNamespaces(e, now)
		waits = waits && l.situation(e).lease != lease.Lapsed
	}
	if waits {
		l.blocked[e] = struct{}{}
	}
	return waits
}

// releaseNamespaces has the containers stopped that run in the namespaces of a task. It reports whether there are any.
func (l *loop) releaseNamespaces(owner *entry, now time.Time) (inUse bool) {
	for _, e := range l.sidecars {
		if l.namespaceOwner(e) != owner || !e.isActive() && e.busy != start {
			continue
		}
		inUse = true
		if !e.group.lostOwner {
			e.group.lostOwner = true
			l.waits[e] = now
		}
	}
	return inUse
}

// startObstacle says what a sidecar's task waits for before it starts. It returns "" if the task may start.
func (l *loop) startObstacle(e *entry) string {
	sidecar := e.assignment.Task.Sidecar
	if sidecar == nil {
		return ""
	}
	for _, after := range sidecar.After {
		owner := l.namespaceOwner(e)
		met := slices.ContainsFunc(l.members(e, after.Service), func(o *entry) bool {
			done := o.status.State == swarm.TaskStateComplete && !stopWanted(o.desired()) && o != owner
			return done || o.meets(after)
		})
		switch {
		case met:
		case after.Healthy:
			return "waits until " + after.Service + " is healthy"
		default:
			return "waits until " + after.Service + " runs"
		}
	}
	return ""
}

// meets reports whether a task has got far enough for the tasks that start after it. Without a health check, it only has
// to run: its ports may be served by the task that waits.
func (e *entry) meets(after api.StartAfter) bool {
	if !e.seen || !e.containerRuns() || e.leaving() || e.status.Unhealthy || e.group.lostOwner {
		return false
	}
	if e.postStartDue() || e.hooks.postStartError != "" {
		return false
	}
	return !after.Healthy || !e.container.HasHealthCheck || e.container.Health == Healthy
}

// members returns the tasks of a service that belong to the same replica of the group as a sidecar's task.
func (l *loop) members(e *entry, service string) (found []*entry) {
	t := e.assignment.Task
	if owner := l.tasks[t.Sidecar.Owner]; t.OneOff != nil && owner != nil && owner.assignment != nil {
		t = owner.assignment.Task
	}
	for _, o := range l.tasks {
		a := o.assignment
		if a == nil || a.Revision == nil || a.Revision.Spec.Name != service || a.Task.Slot != t.Slot || a.Task.OneOff != nil {
			continue
		}
		if !l.inOtherNamespaces(e, o) {
			found = append(found, o)
		}
	}
	return found
}

// inOtherNamespaces reports whether two tasks depend on different tasks of one service, as the members of the old and the
// new group do during an update.
func (l *loop) inOtherNamespaces(a, b *entry) bool {
	for x := a; x != nil && x.assignment != nil; x = l.namespaceOwner(x) {
		for y := b; y != nil && y.assignment != nil; y = l.namespaceOwner(y) {
			if x != y && x.assignment.Task.ServiceID == y.assignment.Task.ServiceID {
				return true
			}
		}
	}
	return false
}

// startsAfter reports whether a task starts after another task, also indirectly. It skips the tasks in visited.
func (l *loop) startsAfter(e, first *entry, visited map[*entry]bool) bool {
	if e.assignment.Task.Sidecar == nil || visited[e] {
		return false
	}
	visited[e] = true
	for _, after := range e.assignment.Task.Sidecar.After {
		for _, o := range l.members(e, after.Service) {
			if o == first || l.startsAfter(o, first, visited) {
				return true
			}
		}
	}
	return false
}

// stopsLater reports whether a task must keep running because a task that started after it is being stopped, too.
func (l *loop) stopsLater(e *entry, now time.Time) bool {
	for _, o := range l.sidecars {
		if o == e || !o.containerRuns() || o.assignment.Task.Slot != e.assignment.Task.Slot {
			continue
		}
		// Tasks from before and after a change of the order can each start after the other.
		if !l.startsAfter(o, e, map[*entry]bool{}) || l.startsAfter(e, o, map[*entry]bool{}) {
			continue
		}
		l.followOwner(o)
		if o.leaving() || o.group.lostOwner {
			return true
		}
		replaced := slices.ContainsFunc(l.members(o, e.assignment.Revision.Spec.Name), func(n *entry) bool { return !n.leaving() })
		if due := e.stopAt.Add(sidecarStopWithin); now.Before(due) && !replaced {
			l.waits[e] = due
			return true
		}
	}
	return false
}

// showGroupWait shows in the status of a task that has not started what it waits for.
func (l *loop) showGroupWait(e *entry, why string) {
	if why != "" && e.status.Err != why && e.status.State == swarm.TaskStateReady {
		st := e.status
		st.Err, st.Reason = why, &api.Reason{Code: api.ReasonWaitsForGroup}
		l.become(e, st)
	}
}
