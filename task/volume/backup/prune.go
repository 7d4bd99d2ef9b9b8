package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
)

// maxSmallIndexes is how many index objects accumulate, one per backup, before Prune joins them.
const maxSmallIndexes = 8

// Pruned says what Prune removed.
type Pruned struct {
	Snapshots []string // their IDs
	Freed     int64    // bytes of packs, less those of the packs that replace them
}

// Prune removes the snapshots before the last keep whole ones, and then the data that no snapshot
// needs. While a backup or restore runs, or if it cannot read what a remaining snapshot needs, it
// does only the former, and returns ErrBusy or ErrDamaged. target.WithLimit limits it.
func (r *Repository) Prune(ctx context.Context, keep int) (Pruned, error) {
	if keep < 1 {
		return Pruned{}, fmt.Errorf("cannot keep %d backups: keep at least 1", keep)
	}
	if err := r.mayWrite(ctx); err != nil {
		return Pruned{}, err
	}
	l, err := r.lock(ctx, pruneLock)
	if err != nil {
		return Pruned{}, err
	}
	defer l.release(ctx)
	c := pruner{Repository: r, lock: l, needed: map[chunkID]bool{}}
	if err = c.run(ctx, keep); errors.Is(err, ErrDamaged) {
		err = cmp.Or(l.check(ctx), err) // what seems missing, another Prune may have moved
	}
	c.done.Freed = max(c.done.Freed, 0)
	return c.done, err
}

// pruner is one run of Prune.
type pruner struct {
	*Repository
	lock   *lock
	index  *index
	needed map[chunkID]bool
	done   Pruned
}

func (c *pruner) run(ctx context.Context, keep int) error {
	obstacle := c.lock.exclude(ctx)
	if obstacle != nil && !errors.Is(obstacle, ErrBusy) {
		return obstacle
	}
	ids, litter, err := c.snapshotIDs(ctx)
	if err != nil {
		return err
	}
	if c.index, err = c.loadIndex(ctx); err != nil {
		return err
	}
	for ; len(ids) > 0 && keep > 0; ids = ids[:len(ids)-1] {
		switch whole, err := c.need(ctx, ids[len(ids)-1]); {
		case whole:
			keep--
		case errors.Is(err, ErrDamaged):
			obstacle = cmp.Or(obstacle, fmt.Errorf("unused data stays until a damaged backup expires: %w", err))
		case err != nil && !errors.Is(err, ErrNoSnapshot): // or another Prune removed it
			return err
		}
	}
	for _, id := range ids {
		if err := c.store.Delete(ctx, snapshotPath(id)); err != nil {
			return err
		}
		c.done.Snapshots = append(c.done.Snapshots, id)
	}
	if obstacle != nil {
		return obstacle
	}
	return c.removeData(ctx, append(litter, c.index.litter...))
}

// need notes the chunks of a snapshot that stays, and reports whether none is missing or avoided.
func (c *pruner) need(ctx context.Context, id string) (whole bool, _ error) {
	s, err := c.readRecord(ctx, id)
	if err != nil {
		return false, err
	}
	m, err := c.readManifest(ctx, c.index, s)
	if err != nil {
		return false, err
	}
	whole = true
	for _, chunk := range append(m.chunks, splitIDs(s.Manifest)...) {
		c.needed[chunk], whole = true, whole && c.index.usable(chunk)
	}
	return whole, nil
}

func (c *pruner) removeData(ctx context.Context, litter []string) error {
	unused, sparse, moved := c.index.planPrune(c.needed)
	// Removing comes before copying, which may need the space.
	if err := c.removePacks(ctx, unused); err != nil {
		return err
	}
	// The lock was checked after the listings, so the litter is not a running backup's.
	if err := c.store.deleteAll(ctx, litter); err != nil {
		return err
	}
	u := c.newUploader(ctx, &meter{})
	if err := u.finish(c.download(u.ctx, c.index, moved, &meter{}, u.add)); err != nil {
		return err
	}
	c.index.packs, c.done.Freed = append(c.index.packs, u.packs...), c.done.Freed-u.meter.stats.Transferred
	if err := c.removePacks(ctx, sparse); err != nil {
		return err
	}
	return c.rewriteIndex(ctx)
}

// planPrune returns the packs without needed chunks, those that are less than half used, and the
// needed chunks of the latter.
func (x *index) planPrune(needed map[chunkID]bool) (unused, sparse []*pack, moved []chunkID) {
	complete := true
	for id := range needed {
		complete = complete && x.chunks[id].pack != nil
	}
	for _, p := range x.packs {
		var ids []chunkID
		var used, all uint32
		for id, at := range p.chunks {
			if all += at.length; needed[id] && x.chunks[id] == at {
				ids, used = append(ids, id), used+at.length
			}
		}
		switch {
		case p.table == nil && !complete: // it may have the missing chunks, and may be repaired
		case used == 0:
			unused = append(unused, p)
		case used < all/2 && !p.avoid:
			sparse, moved = append(sparse, p), append(moved, ids...)
		}
	}
	return unused, sparse, moved
}

// removePacks marks packs, checks the lock, and then removes them. A backup that begins after the
// check sees the marks, so the removal is safe however late it happens.
func (c *pruner) removePacks(ctx context.Context, packs []*pack) error {
	for _, p := range packs {
		if err := c.markAvoided(ctx, p); err != nil {
			return err
		}
	}
	if err := c.lock.check(ctx); err != nil {
		return err
	}
	for _, p := range packs {
		if err := c.store.deleteAll(ctx, []string{p.path(), path.Join(avoidFolder, p.name)}); err != nil {
			return err
		}
		c.done.Freed, p.table = c.done.Freed+p.size, nil
	}
	return nil
}

// rewriteIndex replaces the index objects that are damaged, have removed packs, or are too many.
func (c *pruner) rewriteIndex(ctx context.Context) error {
	var old []string
	isRemoved := func(p *pack) bool { return p.table == nil }
	crowded := len(c.index.files) > maxSmallIndexes+len(c.index.chunks)*rowSize/(indexSize/2)
	kept := slices.DeleteFunc(c.index.files, func(f indexFile) bool {
		replace := f.damaged || f.outdated || slices.ContainsFunc(f.packs, isRemoved) || crowded && f.Size < indexSize/2
		if replace {
			old = append(old, f.path())
		}
		return replace
	})
	if err := c.writeIndex(ctx, c.index.packs, kept); err != nil {
		return err
	}
	return c.store.deleteAll(ctx, old)
}
