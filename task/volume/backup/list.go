package backup

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"shoal/internal/api"
	"shoal/task/volume/tree"
)

// Listing is the snapshots of a repository.
type Listing struct {
	Snapshots []Snapshot     // oldest first
	Shrinks   []*ShrinkError // oldest first; while there is one, Prune removes nothing
}

// List returns the snapshots, and finds those that are suspiciously small.
func (r *Repository) List(ctx context.Context) (Listing, error) {
	names, err := r.listSnapshotFolder(ctx)
	if err != nil {
		return Listing{}, err
	}
	return r.readListing(ctx, names)
}

func (r *Repository) readListing(ctx context.Context, names snapshotNames) (Listing, error) {
	all := make([]Snapshot, len(names.ids))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(requests)
	for i, id := range names.ids {
		group.Go(func() error {
			s, err := r.readRecord(ctx, id)
			switch {
			case err == nil:
				all[i] = s.Snapshot
			case errors.Is(err, ErrDamaged):
				all[i] = Snapshot{ID: id, Damaged: true}
			case !errors.Is(err, ErrNoSnapshot): // ErrNoSnapshot means that it was removed meanwhile.
				return err
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return Listing{}, err
	}
	all = slices.DeleteFunc(all, func(s Snapshot) bool { return s.ID == "" })
	return Listing{Snapshots: all, Shrinks: findShrinks(all, names.confirmed)}, nil
}

// Snapshots returns the snapshots, oldest first.
func (r *Repository) Snapshots(ctx context.Context) ([]Snapshot, error) {
	list, err := r.List(ctx)
	return list.Snapshots, err
}

// Describe returns a snapshot as the API shows it.
func (l Listing) Describe(s Snapshot) api.VolumeSnapshot {
	out := api.VolumeSnapshot{ID: s.ID, At: s.Time, Bytes: uint64(s.Bytes), Files: uint64(s.Files), Added: uint64(s.Added)}
	for _, shrink := range l.Shrinks {
		if shrink.Small.ID == s.ID {
			out.Shrunk = shrink.Error()
		}
	}
	return out
}

// DescribeAll returns all snapshots as the API shows them.
func (l Listing) DescribeAll() (all []api.VolumeSnapshot) {
	for _, s := range l.Snapshots {
		all = append(all, l.Describe(s))
	}
	return all
}

// Files returns the entries of a snapshot that o.Paths selects, without reading their data.
func (r *Repository) Files(ctx context.Context, id string, o ReadOptions) (Snapshot, []tree.File, Damage, error) {
	c, err := r.openSnapshot(ctx, id, o)
	return c.Snapshot, c.files, Damage{Unlisted: c.unlisted}, err
}
