package deployapi

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// retryDelay is the time between two attempts to run a deployment.
const retryDelay = time.Second

// worker takes one deployment through its current phase.
type worker struct {
	id         string
	isCanceled bool
	stop       context.CancelFunc
}

// Run runs and watches the stored deployments while this manager is the leader. A stack has at most one worker, so a
// deployment begins only when the one that it supersedes has stopped.
func Run(ctx context.Context, c *control.Control, parts Parts) error {
	feed := c.Watch(api.KindDeployment, api.KindStoredStack)
	defer feed.Close()
	var running sync.WaitGroup
	defer running.Wait()
	workers := map[string]worker{} // by stack
	returned := notify.NewSet()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		case <-returned.Ready:
			for _, stack := range returned.Take() {
				delete(workers, stack)
			}
		}
		v := c.View()
		for _, w := range workers {
			if w.isOutdated(v) {
				w.stop()
			}
		}
		for stack := range v.Deployments.Keys(store.ByStack) {
			d := deployments.Last(v, stack)
			if _, isBusy := workers[stack]; isBusy || d.Status.Phase == api.DeploymentFinished {
				continue
			}
			work, stop := context.WithCancel(ctx)
			workers[stack] = worker{id: d.ID, isCanceled: d.CanceledBy != nil, stop: stop}
			running.Go(func() {
				defer returned.Add(stack)
				defer stop()
				if err := advance(work, c, parts, d); err != nil && work.Err() == nil {
					c.Log.Warn("cannot continue a deployment; retrying", zap.String("stack", stack), zap.Error(err))
					notify.Sleep(work, retryDelay)
				}
			})
		}
	}
}

// isOutdated reports whether the worker's deployment was canceled, superseded or removed since the worker began.
func (w worker) isOutdated(v *store.View) bool {
	d, ok := v.Deployments.Get(w.id)
	return !ok || d.Status.Phase == api.DeploymentFinished || isSuperseded(v, d) || d.CanceledBy != nil && !w.isCanceled
}

// isSuperseded reports whether the stack was taken over without a stored deployment, which its removal does.
func isSuperseded(v *store.View, d *api.StoredDeployment) bool {
	order := releases.Stack(v, d.Status.Stack)
	return order.Winner > d.Number
}

// advance takes a deployment to its next phase.
func advance(ctx context.Context, c *control.Control, parts Parts, d *api.StoredDeployment) error {
	switch {
	case isSuperseded(c.View(), d):
		return finish(ctx, c, d.ID)
	case d.Status.Phase == api.DeploymentWatching:
		return watch(ctx, c, d)
	}
	return execute(ctx, c, parts, d)
}

// finish finishes a deployment with the result that it has.
func finish(ctx context.Context, c *control.Control, id string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		d, ok := tx.Deployments.Get(id)
		if !ok || d.Status.Phase == api.DeploymentFinished {
			return nil
		}
		return deployments.Finish(tx, api.Clone(d), c.Now())
	})
}
