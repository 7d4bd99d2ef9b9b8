package backup

import (
	"context"
	"fmt"
	"slices"
)

// Remove removes the snapshots with these IDs, and then the data that no snapshot needs. Without
// force, it refuses to remove the last whole snapshot. It returns ErrBusy or ErrDamaged like Prune.
func (r *Repository) Remove(ctx context.Context, ids []string, force bool) (Pruned, error) {
	return r.prune(ctx, func(c *pruner, names snapshotNames) ([]string, error) {
		for _, id := range ids {
			if !slices.Contains(names.ids, id) {
				return nil, r.unknownSnapshot(id)
			}
		}
		var removed []string
		wholeRemains := false
		for _, id := range names.ids {
			if slices.Contains(ids, id) {
				removed = append(removed, id)
				continue
			}
			isWhole, err := c.keep(ctx, id)
			if err != nil {
				return nil, err
			}
			wholeRemains = wholeRemains || isWhole
		}
		if !wholeRemains && !force {
			return nil, fmt.Errorf("%w of %s would remain", ErrLastSnapshot, r.options.Volume)
		}
		return removed, nil
	})
}

// RemoveUnused removes the data that no snapshot needs, such as that of failed backups, and no snapshot.
func (r *Repository) RemoveUnused(ctx context.Context) (Pruned, error) {
	return r.Remove(ctx, nil, true)
}
