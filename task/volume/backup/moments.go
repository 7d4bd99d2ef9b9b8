package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/lib/moments"
)

// The catalog has the records of moments, so the nodes' key can neither read nor write them.
const momentFolder = "moments"

// SaveMoment stores the record of a moment, with one request. The caller has stored everything that the moment refers to.
func (r *Repository) SaveMoment(ctx context.Context, m moments.Moment) error {
	plain, err := json.Marshal(m)
	if err != nil {
		return err
	}
	name := path.Join(momentFolder, m.ID())
	return r.store.Put(ctx, name, r.keys.seal(name, plain))
}

// MomentIDs implements moments.Source.
func (r *Repository) MomentIDs(ctx context.Context) (ids []string, _ error) {
	objects, err := r.store.List(ctx, momentFolder)
	for _, o := range objects {
		if _, _, ok := moments.ParseID(o.Name); ok {
			ids = append(ids, o.Name)
		}
	}
	return ids, err
}

// ReadMoment implements moments.Source.
func (r *Repository) ReadMoment(ctx context.Context, id string) (m moments.Moment, _ error) {
	name := path.Join(momentFolder, id)
	sealed, err := r.store.Get(ctx, name, 0, maxObject)
	if err != nil && !isLost(err) {
		return m, err
	}
	plain, err := r.keys.open(name, sealed)
	if err != nil || json.Unmarshal(plain, &m) != nil {
		return moments.Moment{}, fmt.Errorf("%w: %s", moments.ErrUnreadable, r.store.path(name))
	}
	return m, nil
}

// RemoveMoments removes the records of moments.
func (r *Repository) RemoveMoments(ctx context.Context, ids []string) error {
	if err := r.mayWrite(ctx); err != nil {
		return err
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = path.Join(momentFolder, id)
	}
	return r.store.deleteInAnyOrder(ctx, names)
}

// ReadBackMoments reads the records whose turn has come between two times, as ReadBack does for packs.
func (r *Repository) ReadBackMoments(ctx context.Context, since, until time.Time) error {
	ids, err := r.MomentIDs(ctx)
	if err != nil {
		return err
	}
	failures := make([]error, len(ids))
	var group errgroup.Group
	group.SetLimit(maxSmallReads)
	for i, id := range ids {
		if !isTurn(crc32.ChecksumIEEE([]byte(id)), since, until) {
			continue
		}
		group.Go(func() error {
			if _, failures[i] = r.ReadMoment(ctx, id); errors.Is(failures[i], moments.ErrUnreadable) {
				return nil
			}
			return failures[i]
		})
	}
	if err := group.Wait(); err != nil || errors.Join(failures...) == nil {
		return err
	}
	remaining, err := r.MomentIDs(ctx) // A moment may have expired meanwhile.
	for i, failure := range failures {
		if failure != nil && slices.Contains(remaining, ids[i]) {
			return fmt.Errorf("%w: %w", ErrDamaged, failure)
		}
	}
	return err
}
