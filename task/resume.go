package task

import (
	"context"

	"go.uber.org/zap"

	"shoal/cluster/api"
)

// After a reboot, the node restarts the containers of tasks that stay assigned to a node while it is down
// (api.Stays). It does so even if no manager is reachable, because the managers have kept the slots of these
// tasks reserved.

// resume marks the tasks in the saved state that was passed to Worker.Resume, so that their containers are
// restarted after the reboot.
func (l *loop) resume() {
	l.kept, l.resumed = l.resumed, nil
	if l.kept == nil {
		return
	}
	for id := range l.kept.Tasks {
		if e := l.tasks[id]; e != nil {
			e.resumes = true
		}
	}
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
