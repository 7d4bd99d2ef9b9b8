package backup

import (
	"context"
	"errors"
	"fmt"

	"shoal/task/volume/target"
	"shoal/task/volume/tree"
)

// ReadOptions are the options of Restore, Extract and Verify. All are optional.
type ReadOptions struct {
	Limit    int64       // bytes per second
	Progress func(Stats) // called up to five times a second; it must not block
	// Paths select files and directories, by name or by a pattern of path.Match. The default is all.
	Paths []string
	// Partial continues with what is readable in a damaged snapshot. Stats.Damage lists the rest.
	Partial bool
}

// Verify rehearses the restore of a snapshot: it does all but write the files. In a repository of
// this cluster, it marks damaged packs, so that the next backup sends their data again.
func (r *Repository) Verify(ctx context.Context, id string, o ReadOptions) (Snapshot, Stats, error) {
	s, _, stats, err := r.read(ctx, id, o, func(piece, []byte) error { return nil })
	return s, stats, err
}

// contents is a snapshot that is ready to be read.
type contents struct {
	Snapshot
	manifest
	index    *index
	unlisted int // see Damage
}

// openSnapshot reads the record of a snapshot and the selected part of its manifest.
func (r *Repository) openSnapshot(ctx context.Context, id string, o ReadOptions) (c contents, _ error) {
	s, err := r.readRecord(ctx, id)
	if err != nil {
		return c, err
	}
	c.Snapshot = s.Snapshot
	c.index, err = r.loadIndex(ctx)
	if err != nil {
		return c, err
	}
	m, err := r.readManifest(ctx, c.index, s)
	switch {
	case err == nil:
	case !errors.Is(err, ErrDamaged):
		return c, err
	case len(m.files) == 0:
		return c, fmt.Errorf("%w; use another backup", err)
	case !o.Partial:
		return c, partlyReadable{err}
	default:
		c.unlisted = s.Files + 1 - len(m.files)
	}
	c.manifest, err = m.selectPaths(o.Paths)
	if err != nil {
		return c, fmt.Errorf("backup %s: %w", s.ID, err)
	}
	return c, nil
}

// partlyReadable marks damage that ReadOptions.Partial gets past.
type partlyReadable struct{ error }

func (p partlyReadable) Unwrap() []error { return []error{p.error, ErrPartlyReadable} }

// read calls write with the data of each extent of a snapshot, concurrently and in any order.
func (r *Repository) read(ctx context.Context, id string, o ReadOptions, write func(piece, []byte) error) (Snapshot, []tree.File, Stats, error) {
	ctx = target.WithLimit(ctx, o.Limit)
	if r.isOurs {
		// A target that takes no writes can still be read, and Prune cannot run there either.
		if l, err := r.lock(ctx, useLock); err == nil {
			defer l.release(ctx)
		}
	}
	c, err := r.openSnapshot(ctx, id, o)
	progress := meter{progress: o.Progress}
	if c.index != nil {
		progress.stats.Warnings = r.warnings(c.index)
	}
	if err != nil {
		return c.Snapshot, nil, progress.stats, err
	}
	uses := make(map[chunkID][]piece, len(c.chunks))
	for p, id := range c.pieces {
		uses[id] = append(uses[id], p)
		progress.stats.Total += p.extent.Length
	}
	err = r.download(ctx, c.index, c.chunks, &progress, func(id chunkID, data []byte) error {
		sum := tree.Sum(data)
		for _, p := range uses[id] {
			if p.extent.Length != int64(len(data)) || p.extent.Hash != sum {
				return r.damaged(snapshotPath(c.ID), fmt.Sprintf("has a wrong chunk for %q", p.file.Path))
			}
			if err := write(p, data); err != nil {
				return err
			}
			progress.add(len(data), 0)
		}
		return nil
	})
	d, isDamaged := errors.AsType[*damage](err)
	switch {
	case isDamaged && !o.Partial:
		err = partlyReadable{fmt.Errorf("%w; backup %s lacks data of %s", d, c.ID, affected(d.lost, uses))}
	case isDamaged:
		err = nil
		progress.stats.Damage = Damage{Files: planPartial(c.files, lostBytes(d.lost, uses)), Unlisted: c.unlisted}
	case c.unlisted > 0:
		progress.stats.Damage = Damage{Files: planPartial(c.files, nil), Unlisted: c.unlisted}
	}
	return c.Snapshot, c.files, progress.stats, err
}

// lostBytes returns how much of each file is in the lost chunks.
func lostBytes(lost []chunkID, uses map[chunkID][]piece) map[*tree.File]int64 {
	bytes := map[*tree.File]int64{}
	counted := map[chunkID]bool{}
	for _, id := range lost {
		if counted[id] {
			continue
		}
		counted[id] = true
		for _, p := range uses[id] {
			bytes[p.file] += p.extent.Length
		}
	}
	return bytes
}

// affected describes the files that need lost chunks.
func affected(lost []chunkID, uses map[chunkID][]piece) string {
	files := lostBytes(lost, uses)
	first := uses[lost[0]][0].file.Path
	if len(files) == 1 {
		return fmt.Sprintf("%q", first)
	}
	return fmt.Sprintf("%d files, such as %q", len(files), first)
}
