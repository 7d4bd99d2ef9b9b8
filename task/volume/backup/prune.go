package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

// maxSmallIndexes is the number of small index objects, one per backup, that may accumulate before Prune merges them.
const maxSmallIndexes = 8

// Pruned reports what Prune removed.
type Pruned struct {
	Snapshots []string // IDs of the removed snapshots
	Freed     int64    // size in bytes of the removed packs, minus the size of the new packs that replace them
}

// Prune removes all snapshots that are older than the newest keep intact snapshots, and then removes the data
// that no snapshot needs. It also keeps the snapshots in Listing.Held, and those of other histories.
//
// If a backup or restore is running, or if Prune cannot determine which data a remaining snapshot needs,
// Prune removes only the snapshots and returns ErrBusy or ErrDamaged. Use target.WithLimit to limit the bandwidth.
func (r *Repository) Prune(ctx context.Context, keep int) (Pruned, error) {
	return r.pruneBefore(ctx, keep, "")
}

// pruneBefore is like Prune, but if the oldest parameter is a snapshot ID, it also keeps that snapshot and
// all newer snapshots.
func (r *Repository) pruneBefore(ctx context.Context, keep int, oldest string) (Pruned, error) {
	if keep < 1 {
		return Pruned{}, fmt.Errorf("cannot keep %d backups: keep at least 1", keep)
	}
	return r.prune(ctx, func(c *pruner, names snapshotNames) ([]string, error) {
		list, err := r.readListing(ctx, names)
		if err != nil {
			return nil, err
		}
		var candidates []backuprules.Backup
		foreign := r.ofOtherRequesters(list.Snapshots)
		for _, s := range list.Snapshots {
			b := list.histories.describe(s)
			b.IsHeld = list.isHeld(s.ID) || r.isHeldByGroup(list, s.ID) || oldest != "" && sequence(s.ID) >= sequence(oldest)
			if !foreign[s.ID] {
				candidates = append(candidates, b)
			} else if _, err := c.keep(ctx, s.ID); err != nil {
				return nil, err
			}
		}
		policy := backuprules.Policy{Keep: api.Retention{Last: keep}, History: r.options.History, Now: time.Now(), TakeOver: r.options.TakeOver}
		return c.applyPolicy(ctx, policy, candidates)
	})
}

// applyPolicy protects the snapshots that a policy keeps, and returns the IDs of the others. It reads only the kept
// snapshots, so it asks the policy again whenever one of them turns out to be damaged.
func (c *pruner) applyPolicy(ctx context.Context, policy backuprules.Policy, all []backuprules.Backup) (removed []string, _ error) {
	isKept := policy.Kept(all)
	for i, b := range slices.Backward(all) {
		if !isKept[b.ID] {
			removed = append(removed, b.ID)
			continue
		}
		isWhole, err := c.keep(ctx, b.ID)
		if err != nil {
			return nil, err
		}
		if !isWhole {
			all[i].Quality = backuprules.Damaged
			isKept = policy.Kept(all)
		}
	}
	slices.Reverse(removed)
	return removed, nil
}

// snapshotSelector is a function that returns the IDs of the snapshots to remove. It must call pruner.keep for all
// other snapshots.
type snapshotSelector func(*pruner, snapshotNames) ([]string, error)

func (r *Repository) prune(ctx context.Context, choose snapshotSelector) (Pruned, error) {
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
		// data that seems to be missing may have been moved by another Prune run, so report a lost lock first
		err = cmp.Or(l.check(ctx), err)
	}
	c.done.Freed = max(c.done.Freed, 0)
	return c.done, err
}

// pruner holds the state of one run of Prune or Remove.
type pruner struct {
	*Repository
	lock     *lock
	index    *index
	needed   map[chunkID]bool
	obstacle error // if not nil, the reason why only snapshot records may be removed, but no data
	done     Pruned
}

func (c *pruner) run(ctx context.Context, choose snapshotSelector) error {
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
	if err := c.keepBases(ctx); err != nil {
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
	litter := slices.Concat(names.litter, c.index.leftovers)
	for _, id := range names.confirmed {
		if slices.Contains(removed, id) || !slices.Contains(names.ids, id) {
			litter = append(litter, snapshotPath(id+confirmedSuffix))
		}
	}
	for _, h := range names.holds {
		if slices.Contains(removed, h.id) || !slices.Contains(names.ids, h.id) {
			litter = append(litter, snapshotPath(h.name()))
		}
	}
	return c.removeData(ctx, litter)
}

// keep protects the data of a retained snapshot from removal, and reports whether the snapshot is intact.
func (c *pruner) keep(ctx context.Context, id string) (bool, error) {
	isWhole, err := c.markNeeded(ctx, id)
	switch {
	case errors.Is(err, ErrDamaged):
		c.obstacle = cmp.Or(c.obstacle, fmt.Errorf("unused data stays until the damaged backup %s expires or is removed: %w", id, err))
	case err != nil && !errors.Is(err, ErrNoSnapshot): // ErrNoSnapshot means that another Prune run removed the snapshot.
		return false, err
	}
	return isWhole, nil
}

// markNeeded marks the chunks of a retained snapshot as needed. It reports whether all of the chunks exist in packs
// that are not marked to be avoided.
func (c *pruner) markNeeded(ctx context.Context, id string) (whole bool, _ error) {
	s, err := c.readRecord(ctx, id)
	if err != nil {
		return false, err
	}
	m, err := c.readManifest(ctx, c.index, s)
	if err != nil {
		return false, err
	}
	whole = true
	for _, chunk := range slices.Concat(m.chunks, splitIDs(s.Manifest), splitIDs(s.Blocks)) {
		c.needed[chunk], whole = true, whole && c.index.usable(chunk)
	}
	return whole, nil
}

func (c *pruner) removeData(ctx context.Context, litter []string) error {
	unused, sparse := c.index.planPrune(c.needed)
	// Remove the unused packs before copying data into new packs, because the copies may need the freed space.
	if err := c.removePacks(ctx, unused); err != nil {
		return err
	}
	// The lock was checked after the folders were listed, so the leftover objects cannot belong to a running backup.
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

// sparsePack is a pack in which less than half of the data is still needed.
type sparsePack struct {
	*pack
	needed []chunkID
	used   int64 // size in bytes of the chunks that are still needed
}

// batchSize returns how many sparse packs to copy before removing the originals: as many as fit into the
// space that was freed so far, and at least one. On a full backup target, the freed space is the only space
// available.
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

// planPrune returns the packs that contain no needed chunks, and the sparse (less than half used) packs,
// sorted with the least used first.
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
		// keep a pack whose table is unreadable: it may contain the missing chunks, and may be repaired later
		case p.table == nil && !complete:
		case used == 0:
			unused = append(unused, p)
		case used < all/2 && !p.avoid:
			sparse = append(sparse, sparsePack{p, ids, int64(used)})
		}
	}
	slices.SortStableFunc(sparse, func(a, b sparsePack) int { return cmp.Compare(a.used, b.used) })
	return unused, sparse
}

// removePacks marks the packs as to be avoided, checks that the lock is still held, and then removes the
// packs. A backup that starts after the check sees the markers, so the removal is safe no matter how late it
// happens.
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

// rewriteIndex replaces index objects that are damaged or list removed packs, and merges small index objects
// if there are too many.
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
	// The index is only a cache. If there is no space for the index on the backup target, the next backup
	// writes the index.
	if err := c.writeIndex(ctx, c.index.packs, kept); err != nil && !MayBeFull(err) {
		return err
	}
	return c.store.deleteAll(ctx, old)
}

// Remove removes the snapshots with the given IDs, and then the data that no snapshot needs. Unless force is
// set, Remove refuses to remove the last intact snapshot. It returns ErrBusy or ErrDamaged in the same cases
// as Prune.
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

// RemoveUnused removes the data that no snapshot needs, such as data left by failed backups. It does not
// remove any snapshot.
func (r *Repository) RemoveUnused(ctx context.Context) (Pruned, error) {
	return r.Remove(ctx, nil, true)
}
