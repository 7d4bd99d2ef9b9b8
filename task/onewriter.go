package task

import (
	"cmp"
	"path"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A task that must be the only writer of its data (api.TaskVolume.OneWriter) is not started while the
// container of a task that it replaces may still be running. Every container start goes through this check.
// The check is based on the engine's containers, so it also covers tasks that the managers have marked as
// orphaned or do not know about.

// waitsForWriter reports whether a task must wait for another writer of its volume before it starts. It also
// shows the reason for the wait in the task's status.
func (l *loop) waitsForWriter(e *entry) bool {
	other, volume := l.otherWriter(e)
	if other != nil {
		l.blocked[e] = struct{}{}
		e.writers = writerCheck{}
		l.showWait(e, api.WaitsForWriter(cmp.Or(volume.HostPath, volume.Name), other.id))
	} else if e.writers.waitFor.Container == "" {
		l.showWait(e, "")
	}
	return other != nil
}

// showWait puts the reason for a wait into a task's status. An empty reason removes an earlier one.
func (l *loop) showWait(e *entry, why string) {
	waited := api.TaskStatusReason(e.status.TaskStatus, e.status.Reason).Code == api.ReasonWaitsForWriter
	if e.status.Err != why && (why != "" || waited) {
		st := e.status
		st.Err, st.Reason = why, nil
		if why != "" {
			st.Reason = &api.Reason{Code: api.ReasonWaitsForWriter}
		}
		l.become(e, st)
	}
}

// otherWriter returns a task that e must wait for because it writes to the same volume, and that
// volume. It returns nil if there is no such task.
func (l *loop) otherWriter(e *entry) (other *entry, volume api.TaskVolume) {
	for _, v := range soleData(e.assignment.Task) {
		for _, o := range l.tasks {
			if o == e || !o.mayRun() || !o.writes(v) || !l.mustEndFirst(o, e, v) {
				continue
			}
			if other == nil || o.id < other.id { // choose the lowest ID, so that the status always names the same task
				other, volume = o, v
			}
		}
	}
	return other, volume
}

// mayRun reports whether the task's container is running, or could be running without the worker having
// observed that yet.
func (e *entry) mayRun() bool {
	if e.container == nil {
		return false
	}
	unknown := !e.seen && !api.Terminal(e.status.State)
	return e.container.Phase == Running || e.container.HookRuns || e.busy == start || unknown
}

// mustEndFirst reports whether the task old must exit before the task next may write to a volume. That is the
// case if both tasks are in the same slot, or if old is being stopped and its service is giving up the
// volume. Other replicas, other services and one-off tasks may share the volume, because the user configured
// them that way.
func (l *loop) mustEndFirst(old, next *entry, volume api.TaskVolume) bool {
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

// keepsWriting reports whether a service has a task on this node that should keep running and that writes to
// the volume.
func (l *loop) keepsWriting(serviceID string, volume api.TaskVolume) bool {
	for _, e := range l.tasks {
		if !e.leaving() && e.assignment.Task.ServiceID == serviceID && e.assignment.Task.OneOff == nil && e.writes(volume) {
			return true
		}
	}
	return false
}

// writes reports whether the task mounts data with write access. For a host path, nested paths count, too.
func (e *entry) writes(data api.TaskVolume) bool {
	isData := func(source string) bool {
		return source == data.Name || data.HostPath != "" && path.IsAbs(source) && api.PathsOverlap(path.Clean(source), data.HostPath)
	}
	if e.container != nil && slices.ContainsFunc(e.container.Writes, isData) {
		return true
	}
	// A container that is being started has not been inspected yet, and only the spec has the names of all types of data.
	a := cmp.Or(e.assignment, e.unassigned)
	if a == nil || a.Revision == nil {
		return false
	}
	s := &api.Service{Meta: api.Meta{ID: a.Task.ServiceID}, Spec: a.Revision.Spec}
	isWritten := func(m api.VolumeMount) bool { return !m.ReadOnly && (isData(m.Name) || isData(m.HostPath)) }
	return slices.ContainsFunc(api.DataMounts(s, &s.Spec, a.Task.Slot), isWritten) || slices.ContainsFunc(api.WrittenBinds(&s.Spec), isData)
}
