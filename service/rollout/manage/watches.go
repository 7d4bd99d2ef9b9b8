package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/client"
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
	if len(ws.waiters) == 0 {
		return ws.failed
	}
	changes := ws.waiters[0].Cluster.Changes()
	for {
		ws.look(ctx, changes)
		if len(ws.waiters) == 0 || ws.failed != nil {
			return ws.failed
		}
		if !changes.WaitUntil(ctx, ws.due()) {
			return ctx.Err()
		}
	}
}

// awaitReady waits until a service is ready, or an earlier one has failed.
func (ws *Watches) awaitReady(ctx context.Context, w *waiter) error {
	changes := w.Cluster.Changes()
	for {
		if isDone, err := w.look(ctx, changes); isDone || err != nil {
			return err
		}
		// During a rollback, the tasks that run are those of the old version.
		if w.watch.Converged() && !w.watch.RolledBack() {
			ws.waiters = append(ws.waiters, w)
			return nil
		}
		ws.look(ctx, changes)
		if ws.HasFailed() {
			return nil
		}
		if !changes.WaitUntil(ctx, client.Earliest(w.due, ws.due())) {
			return ctx.Err()
		}
	}
}

// due returns when the first of the services must be evaluated again even if nothing changes, or the zero time.
func (ws *Watches) due() (first time.Time) {
	for _, w := range ws.waiters {
		first = client.Earliest(first, w.due)
	}
	return first
}

func (ws *Watches) look(ctx context.Context, changes *client.Changes) {
	ws.waiters = slices.DeleteFunc(ws.waiters, func(w *waiter) bool {
		isDone, err := w.look(ctx, changes)
		if err != nil && ctx.Err() == nil {
			ws.failed = errors.Join(ws.failed, fmt.Errorf("%s: %w", w.name, err))
			return true
		}
		return isDone && err == nil
	})
}
