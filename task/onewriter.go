package task

import (
	"slices"
	"strings"

	"shoal/internal/api"
)

// A task that must be the only writer of a volume (api.TaskVolume.OneWriter) is not started while the
// container of a task that it replaces may still run. Every start passes this check, and it relies on the
// engine's containers, so it also holds for tasks that the managers have given up or do not know.

// waitsForWriter reports whether a task must not start yet, and says so in its status.
func (l *loop) waitsForWriter(e *entry) bool {
	other, volume := l.otherWriter(e)
	why := ""
	if other != nil {
		why = api.WaitsForWriter(volume, other.id)
		l.blocked[e] = struct{}{}
	}
	if e.status.Err != why && (why != "" || strings.HasPrefix(e.status.Err, api.OneWriterPrefix)) {
		st := e.status
		st.Err = why
		l.become(e, st)
	}
	return other != nil
}

// otherWriter returns a task that e has to wait for, and the name of the volume; nil if there is none.
func (l *loop) otherWriter(e *entry) (other *entry, volume string) {
	for _, v := range e.assignment.Task.Volumes {
		if !v.OneWriter {
			continue
		}
		for _, o := range l.tasks {
			if o == e || !o.mayRun() || !o.writes(v.Name) || !l.mustEndFirst(o, e, v.Name) {
				continue
			}
			if other == nil || o.id < other.id { // the status names the same task each time
				other, volume = o, v.Name
			}
		}
	}
	return other, volume
}

// mayRun reports whether the task's container runs, or may run without the worker knowing it yet.
func (e *entry) mayRun() bool {
	if e.container == nil {
		return false
	}
	unknown := !e.seen && !api.Terminal(e.status.State)
	return e.container.Phase == Running || e.busy == start || unknown
}

// mustEndFirst reports whether a task has to end before the next one may write a volume: it is in the same slot,
// or it is being stopped and its service gives up the volume. Other replicas, other services and one-off tasks
// share the volume because a user asked for that.
func (l *loop) mustEndFirst(old, next *entry, volume string) bool {
	if old.assignment == nil {
		return true
	}
	t, n := old.assignment.Task, next.assignment.Task
	switch {
	case t.OneOff != nil:
		return false
	case t.ServiceID == n.ServiceID:
		return t.Slot == n.Slot || old.leaving()
	}
	return old.leaving() && !l.keepsWriting(t.ServiceID, volume)
}

// leaving reports whether the managers no longer want the task to run.
func (e *entry) leaving() bool {
	return e.assignment == nil || stopWanted(e.desired()) || api.Terminal(e.status.State)
}

// keepsWriting reports whether a service has a task on this node that is meant to write a volume.
func (l *loop) keepsWriting(serviceID, volume string) bool {
	for _, e := range l.tasks {
		if !e.leaving() && e.assignment.Task.ServiceID == serviceID && e.assignment.Task.OneOff == nil && e.writes(volume) {
			return true
		}
	}
	return false
}

// writes reports whether the task mounts a volume with write access.
func (e *entry) writes(volume string) bool {
	if e.container != nil && slices.Contains(e.container.Writes, volume) {
		return true
	}
	a := e.assignment // a container that is being started has not been inspected yet
	return a != nil && a.Revision != nil && slices.Contains(api.WrittenVolumes(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot), volume)
}
