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
// does only the former, and returns ErrBusy or ErrDamaged. While a snapshot is suspiciously small,
// it removes nothing, and returns a *ShrinkError. target.WithLimit limits it.
func (r *Repository) Prune(ctx context.Context, keep int) (Pruned, error) {
	return r.pruneBefore(ctx, keep, "")
}

// pruneBefore is like Prune, but also keeps the snapshot with the ID oldest, if any, and all after it.
func (r *Repository) pruneBefore(ctx context.Context, keep int, oldest string) (Pruned, error) {
	if keep < 1 {
		return Pruned{}, fmt.Errorf("cannot keep %d backups: keep at least 1", keep)
	}
	return r.prune(ctx, func(c *pruner, names snapshotNames) ([]string, error) {
		list, err := r.readListing(ctx, names)
		if err != nil {
			return nil, err
		}
		if len(list.Shrinks) > 0 {
			return nil, list.Shrinks[0]
		}
		expired := names.ids
		for len(expired) > 0 && (keep > 0 || slices.Contains(expired, oldest)) {
			last := len(expired) - 1
			isWhole, err := c.keep(ctx, expired[last])
			if err != nil {
				return nil, err
			}
			if isWhole {
				keep--
			}
			expired = expired[:last]
		}
		return expired, nil
	})
}

// chooser returns the IDs of the snapshots to remove. It must call pruner.keep for all others.
type chooser func(*pruner, snapshotNames) ([]string, error)

func (r *Repository) prune(ctx context.Context, choose chooser) (Pruned, error) {
	if err := r.mayWrite(ctx); err != nil {
		return Pruned{}, err
	}
	if err := r.checkRemoval(ctx); err != nil {
		return Pruned{}, err
	}
	l, err := r.lock(ctx, pruneLock)
	if err != nil {
		return Pruned{}, err
	}
	defer l.release(ctx)
	c := pruner{Repository: r, lock: l, needed: map[chunkID]bool{}}
	if err = c.run(ctx, choose); errors.Is(err, ErrDamaged) {
		err = cmp.Or(l.check(ctx), err) // what seems missing, another Prune may have moved
	}
	c.done.Freed = max(c.done.Freed, 0)
	return c.done, err
}

// pruner is one run of Prune or Remove.
type pruner struct {
	*Repository
	lock     *lock
	index    *index
	needed   map[chunkID]bool
	obstacle error // why only records may be removed, and no data
	done     Pruned
}

func (c *pruner) run(ctx context.Context, choose chooser) error {
	c.obstacle = c.lock.exclude(ctx)
	if c.obstacle != nil && !errors.Is(c.obstacle, ErrBusy) {
		return c.obstacle
	}
	names, err := c.listSnapshotFolder(ctx)
	if err != nil {
		return err
	}
	c.index, err = c.loadIndex(ctx)
	if err != nil {
		return err
	}
	removed, err := choose(c, names)
	if err != nil {
		return err
	}
	for _, id := range removed {
		if err := c.store.Delete(ctx, snapshotPath(id)); err != nil {
			return err
		}
		c.done.Snapshots = append(c.done.Snapshots, id)
	}
	if c.obstacle != nil {
		return c.obstacle
	}
	litter := slices.Concat(names.litter, c.index.litter)
	for _, id := range names.confirmed {
		if slices.Contains(removed, id) || !slices.Contains(names.ids, id) {
			litter = append(litter, snapshotPath(id+confirmedSuffix))
		}
	}
	return c.removeData(ctx, litter)
}

// keep protects the data of a snapshot that stays, and reports whether the snapshot is whole.
func (c *pruner) keep(ctx context.Context, id string) (bool, error) {
	isWhole, err := c.need(ctx, id)
	switch {
	case errors.Is(err, ErrDamaged):
		c.obstacle = cmp.Or(c.obstacle, fmt.Errorf("unused data stays until the damaged backup %s expires or is removed: %w", id, err))
	case err != nil && !errors.Is(err, ErrNoSnapshot): // ErrNoSnapshot means that another Prune removed it.
		return false, err
	}
	return isWhole, nil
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
	unused, sparse := c.index.planPrune(c.needed)
	// Removing comes before copying, which may need the space.
	if err := c.removePacks(ctx, unused); err != nil {
		return err
	}
	// The lock was checked after the listings, so the litter is not a running backup's.
	if err := c.store.deleteAll(ctx, litter); err != nil {
		return err
	}
	for len(sparse) > 0 {
		n := batchSize(sparse, c.done.Freed)
		if err := c.repack(ctx, sparse[:n]); err != nil {
			return err
		}
		sparse = sparse[n:]
	}
	return c.rewriteIndex(ctx)
}

// sparsePack is a pack that is less than half used.
type sparsePack struct {
	*pack
	needed []chunkID
	used   int64 // bytes
}

// batchSize returns how many packs to copy before they are removed: as many as fit into the space
// that was freed so far, and at least one. A full target has no other space.
func batchSize(sparse []sparsePack, freed int64) int {
	for i, p := range sparse {
		freed -= p.used
		if freed < 0 {
			return max(i, 1)
		}
	}
	return len(sparse)
}

// repack copies the needed chunks of packs into new packs, and removes the old packs.
func (c *pruner) repack(ctx context.Context, sparse []sparsePack) error {
	var old []*pack
	var moved []chunkID
	for _, p := range sparse {
		old = append(old, p.pack)
		moved = append(moved, p.needed...)
	}
	u := c.newUploader(ctx, &meter{})
	if err := u.finish(c.download(u.ctx, c.index, moved, &meter{}, u.add)); err != nil {
		return fmt.Errorf("copy the data that is still needed out of mostly unused packs: %w", err)
	}
	c.index.packs = append(c.index.packs, u.packs...)
	c.done.Freed -= u.meter.stats.Transferred
	return c.removePacks(ctx, old)
}

// planPrune returns the packs without needed chunks, and the sparse packs, the least used first.
func (x *index) planPrune(needed map[chunkID]bool) (unused []*pack, sparse []sparsePack) {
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
			sparse = append(sparse, sparsePack{p, ids, int64(used)})
		}
	}
	slices.SortStableFunc(sparse, func(a, b sparsePack) int { return cmp.Compare(a.used, b.used) })
	return unused, sparse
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
	// The index is only a cache. If it does not fit on a full target, the next backup writes it.
	if err := c.writeIndex(ctx, c.index.packs, kept); err != nil && !MayBeFull(err) {
		return err
	}
	return c.store.deleteAll(ctx, old)
}
