package task

import (
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// drainTimeout is the longest time that a stopping task waits for other nodes to stop sending it new
// connections. It is counted from when this node first receives the stop request. The leader normally
// confirms the draining within milliseconds, but a restarting daemon needs seconds. After the timeout the
// task stops anyway, so that an unresponsive node cannot block everything else. Connections that this
// unresponsive node still sends are refused, and its clients can retry.
const drainTimeout = 10 * time.Second

// restore loads the task state that the previous run of the daemon saved on disk.
func (l *loop) restore(r *record) {
	if r == nil {
		return
	}
	l.state = r.state()
	l.statusStore.setState(l.state, false)
	for id, a := range l.state.Tasks {
		e := l.entry(id)
		e.assignment, e.status = a, statusOf(a.Task)
		if st, ok := r.Status[id]; ok {
			e.status = later(e.status, st)
		}
		l.statusStore.recordReported(id, e.status)
	}
	l.findSidecars()
}

// applyDesiredState applies a new desired state received from the managers.
func (l *loop) applyDesiredState(s *api.NodeState) {
	old := l.state
	l.state, l.kept = s, nil
	if l.stale && l.offlineSince.IsZero() {
		l.stale = false
		l.markAllDirty()
	}
	if !l.confirmed || old == nil || old.ClusterID != s.ClusterID {
		l.confirmed = true
		l.markAllDirty()
		if old == nil || old.ClusterID != s.ClusterID {
			l.listed, l.fresh = false, true // the cluster ID has changed, so list the containers that belong to the new cluster
			l.list()
		}
	}
	changed := old == nil || len(old.Tasks) != len(s.Tasks)
	for id, a := range s.Tasks {
		e := l.entry(id)
		if a.Task.Resumable && !stopWanted(a.Task.DesiredState) {
			e.mustReportAgain = true
			l.markDirty(e)
		}
		if routesChanged(old, s, a.Task.ServiceID) && !api.Terminal(e.status.State) {
			l.reinspect(e)
		}
		if e.assignment == a {
			continue
		}
		if was := e.assignment; was == nil || was.Task.DesiredState != a.Task.DesiredState || was.Stay != a.Stay || was.Data != a.Data {
			changed = true
		}
		if was := e.assignment; was != nil && a.Task.Leased && !was.Task.Leased {
			changed = true // A one-off task gets its lease after it was told to run. A restarted daemon must renew it.
		}
		if e.assignment != nil && !stopWanted(e.desired()) && stopWanted(a.Task.DesiredState) {
			e.stopAt = time.Now()
		}
		e.assignment = a
		if a.Draining && e.drainDeadline.IsZero() {
			e.drainDeadline = time.Now().Add(drainTimeout)
		}
		e.status = later(e.status, statusOf(a.Task))
		if !e.reported && shouldReportStatus(e.status, a.Task.Status) || lacksPortReport(a.Task, e.status) {
			l.report(e)
		} else {
			l.statusStore.recordReported(id, e.status)
		}
		l.markDirty(e)
	}
	for id, e := range l.tasks {
		if e.assignment != nil && s.Tasks[id] == nil {
			e.unassigned, e.assignment = e.assignment, nil
			changed = true
			l.statusStore.forget(id)
			l.markDirty(e)
		}
	}
	if old == nil || !maps.Equal(old.Networks, s.Networks) {
		l.networks.due, changed = true, true
	}
	l.statusStore.setState(s, changed)
	l.findSidecars()
}

// shouldReportStatus reports whether a task's local status has new information compared with the status that the managers
// know, and should therefore be reported.
func shouldReportStatus(st status, known swarm.TaskStatus) bool {
	a, b := st.ContainerStatus, known.ContainerStatus
	return api.Before(known.State, st.State) ||
		known.State == st.State && !api.Terminal(st.State) && a != nil && b != nil && *a != *b
}

// later returns whichever of two statuses is further along in the task lifecycle. A terminal status is final
// and is never replaced by later information.
func later(a, b status) status {
	if !api.Terminal(a.State) && api.Before(a.State, b.State) || a.State == "" {
		return b
	}
	return a
}
