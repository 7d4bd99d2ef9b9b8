package releaseapi

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file keeps the order of a stack's deployments; see api.DeploymentHeader.

// numberDeployment returns the number for a deployment that begins now. If takesOver is set, all earlier deployments of
// the stack are stopped immediately.
func numberDeployment(ctx context.Context, c *control.Control, stack string, takesOver bool) (number uint64, err error) {
	for range editRetries {
		err = c.Store.Update(ctx, func(tx *store.Tx) error {
			order, _ := releases.OrderOf(&tx.View, stack)
			order.Last++
			if takesOver {
				order.Winner = order.Last
			}
			number = order.Last
			return tx.Put(order)
		})
		if !errdefs.IsAlreadyExists(err) { // Two first deployments of a stack may create the object at the same time.
			break
		}
	}
	return number, err
}

// orderKeptFor is how long the order of deployments outlives a removed stack. A deployment that began before the removal
// may still be building its images, and must not create the stack again.
const orderKeptFor = 24 * time.Hour

// collectOrder deletes the order of deployments of a stack that no longer exists. If it is too early for that, it returns
// the time to wait.
func collectOrder(ctx context.Context, c *control.Control, stack string) (wait time.Duration, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		order, isStored := releases.OrderOf(&tx.View, stack)
		if !isStored || exists(&tx.View, stack) {
			return nil
		}
		if wait = max(0, orderKeptFor-c.Now().Sub(order.UpdatedAt)); wait > 0 {
			return nil
		}
		return releases.Delete(tx, order)
	})
	return wait, err
}
