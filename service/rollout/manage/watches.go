package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Watches follows services that are ready until their monitor periods have ended. So a command that changes one service
// after another waits for one such period, not for each. The zero value has no services.
type Watches struct {
	waiters []*waiter
	failed  error
}

// HasFailed reports whether a service has failed after it was ready. Wait then returns the error at once.
func (ws *Watches) HasFailed() bool { return ws.failed != nil }

// Wait returns when all services have converged, or one has failed.
func (ws *Watches) Wait(ctx context.Context) error {
	return pollUntil(ctx, func(ctx context.Context) (bool, error) {
		ws.look(ctx)
		return len(ws.waiters) == 0, ws.failed
	})
}

// awaitReady waits until a service is ready, or an earlier one has failed.
func (ws *Watches) awaitReady(ctx context.Context, w *waiter) error {
	return pollUntil(ctx, func(ctx context.Context) (bool, error) {
		if isDone, err := w.look(ctx); isDone || err != nil {
			return true, err
		}
		// During a rollback, the tasks that run are those of the old version.
		if w.watch.Converged() && !w.watch.RolledBack() {
			ws.waiters = append(ws.waiters, w)
			return true, nil
		}
		ws.look(ctx)
		return ws.HasFailed(), nil
	})
}

func (ws *Watches) look(ctx context.Context) {
	ws.waiters = slices.DeleteFunc(ws.waiters, func(w *waiter) bool {
		isDone, err := w.look(ctx)
		if err != nil && ctx.Err() == nil {
			ws.failed = errors.Join(ws.failed, fmt.Errorf("%s: %w", w.name, err))
			return true
		}
		return isDone && err == nil
	})
}
