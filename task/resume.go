package task

import (
	"context"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// After a reboot, the containers of tasks that stay (api.Stays) are started again, with or without
// managers: these have kept the tasks' slots for them.

// resume marks the tasks of the state that Worker.Resume got.
func (l *loop) resume() {
	if l.kept, l.resumed = l.resumed, nil; l.kept == nil {
		return
	}
	for id := range l.kept.Tasks {
		if e := l.tasks[id]; e != nil {
			e.resumes = true
		}
	}
}

// lostFiles returns the state with the secrets and configs that a container needs before an action,
// because the reboot has lost them; nil if it needs none.
func (l *loop) lostFiles(e *entry, do action) *api.NodeState {
	switch {
	case !e.resumes || !e.revives(do):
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
