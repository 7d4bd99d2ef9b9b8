package task

import (
	"context"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// After a reboot, the node restarts the containers of tasks that stay assigned to a node while it is down
// (api.Stays), because the managers have kept their slots reserved. All other tasks wait for the managers, or for the
// finding that there is no quorum (Worker.ResumeAll).

// resumption is the argument of Worker.ResumeAll.
type resumption struct {
	state *api.NodeState
	held  map[string]string
}

// resume marks the tasks of a saved state, so that their containers are restarted after the reboot.
func (l *loop) resume(saved *api.NodeState) {
	l.kept = saved
	if saved == nil {
		return
	}
	for id := range saved.Tasks {
		if e := l.tasks[id]; e != nil && !e.ran {
			e.resumes = true
		}
	}
}

func (l *loop) resumeAll(r *resumption) {
	if l.confirmed {
		return
	}
	l.resume(r.state)
	for id, why := range r.held {
		if e := l.tasks[id]; e != nil && !e.ran {
			e.held = why
		}
	}
	l.markAllDirty()
}

// awaitsManagers reports whether a task that this daemon has not seen running must be left as it is for now.
func (l *loop) awaitsManagers(e *entry) bool {
	a := e.assignment
	switch {
	case l.confirmed || l.offlineSince.IsZero() || e.ran || e.held != "":
		return false
	case a == nil || a.Task.RunsOnce() || e.status.State != swarm.TaskStateRunning:
		return false
	case l.kept != nil && l.kept.Tasks[e.id] == nil:
		return true
	case l.kept != nil && l.kept.Tasks[e.id].Stay:
		return false
	}
	// The worker's own file is newer than the saved state, and a locked manager can read it.
	return a.DataMayFailOver()
}

// explainHeld adds to the final status of a task why it was not started after a reboot.
func (e *entry) explainHeld(st *status) {
	if e.held == "" || st.State != swarm.TaskStateFailed {
		return
	}
	st.Reason = new(api.TaskStatusReason(st.TaskStatus, st.Reason))
	st.Err = "not started after a reboot without a quorum: " + e.held
}

// lostFiles returns the node state from which a container's secrets and configs must be restored before the
// given action, because the reboot has erased them. It returns nil if nothing needs to be restored.
func (l *loop) lostFiles(e *entry, do action) *api.NodeState {
	switch {
	case !e.resumes || !e.restartsInPlace(do):
		return nil
	case l.confirmed:
		return l.state
	}
	return l.kept
}

func (w *Worker) restoreFiles(ctx context.Context, s *api.NodeState, taskID, containerID string) error {
	err := w.cfg.RestoreFiles(ctx, s, s.Tasks[taskID], containerID)
	if err != nil && ctx.Err() == nil {
		w.log.Warn("cannot restore a task's secrets and configs", zap.String("task", taskID), zap.Error(err))
	}
	return err
}
