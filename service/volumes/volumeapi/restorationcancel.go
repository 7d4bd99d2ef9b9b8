package volumeapi

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// IsCommitted reports whether the restoration is replacing some data, or has done so.
func (r Restoration) IsCommitted(v *store.View) bool {
	for vol := range v.Volumes.All() {
		if vol.RestoredBy == r.ID || r.isRestoring(vol) && !vol.Operation.Held {
			return true
		}
	}
	return false
}

// Withdraw drops the prepared data of all volumes. Unlike Cancel, it fails if the restoration has begun to replace data.
func (r Restoration) Withdraw(ctx context.Context, c *control.Control) error {
	if r.IsCommitted(c.View()) {
		return refuse("data was already replaced")
	}
	if err := r.Cancel(ctx, c); err != nil {
		return fmt.Errorf("cancel the restore: %w", err)
	}
	return nil
}
