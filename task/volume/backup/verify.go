package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// ReadOptions are the options of Restore, Extract and Verify. All fields are optional.
type ReadOptions struct {
	Limit    int64       // bandwidth limit in bytes per second
	Progress func(Stats) // progress callback that is called up to five times a second and must not block
	// Paths selects files and directories by name or by a path.Match pattern. By default, all files are selected.
	Paths []string
	// Partial reads the undamaged part of a damaged snapshot instead of failing. Stats.Damage lists the data
	// that could not be read.
	Partial bool
	// CheckSize, if set, gets the number of bytes that will be written, before any is downloaded. Its error ends the read.
	CheckSize func(bytes int64) error
}

// Verify does a dry run of restoring a snapshot: it performs every step except writing the files. If this
// cluster owns the repository, Verify marks damaged packs, so that the next backup uploads their data again.
func (r *Repository) Verify(ctx context.Context, id string, o ReadOptions) (Snapshot, Stats, error) {
	s, _, stats, err := r.read(ctx, id, o, func(fileExtent, []byte) error { return nil })
	return s, stats, err
}

// contents is an opened snapshot whose manifest and chunk index are loaded, so that its data can be read.
type contents struct {
	Snapshot
	manifest
	index    *index
	unlisted int // number of entries whose names are lost; see Damage.Unlisted
	// positions has the extents of a segment that do not begin with their chunk.
	positions map[blockPlace]int
}

// dataOf returns the part of a chunk that is an extent's data, or nil if the chunk does not have that data.
func (c contents) dataOf(e *tree.Extent, id chunkID, chunk []byte) []byte {
	data := chunk[min(c.positions[blockPlace{id, e.Hash}], len(chunk)):]
	if int64(len(data)) < e.Length || tree.Sum(data[:e.Length]) != e.Hash {
		return nil
	}
	return data[:e.Length]
}

// openSnapshot reads the record of a snapshot and the selected part of its manifest.
func (r *Repository) openSnapshot(ctx context.Context, id string, o ReadOptions) (c contents, _ error) {
	if isSegmentID(id) {
		return r.openSegment(ctx, id, o)
	}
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

// partlyReadable wraps an error about a damaged backup whose remaining data can be read with ReadOptions.Partial.
type partlyReadable struct{ error }

func (p partlyReadable) Unwrap() []error { return []error{p.error, ErrPartlyReadable} }

// read calls the write function with the data of each file extent in a snapshot, concurrently and in any order.
func (r *Repository) read(ctx context.Context, id string, o ReadOptions, write func(fileExtent, []byte) error) (Snapshot, []tree.File, Stats, error) {
	ctx = target.WithLimit(ctx, o.Limit)
	if r.isOurs {
		// Continue if the lock cannot be written. A read-only backup target can still be read, and Prune
		// cannot run on such a target either.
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
	uses := make(map[chunkID][]fileExtent, len(c.chunks))
	for p, id := range c.fileExtents {
		uses[id] = append(uses[id], p)
		progress.stats.Total += p.extent.Length
	}
	if o.CheckSize != nil {
		if err := o.CheckSize(progress.stats.Total); err != nil {
			return c.Snapshot, nil, progress.stats, err
		}
	}
	err = r.download(ctx, c.index, c.chunks, &progress, func(id chunkID, chunk []byte) error {
		for _, p := range uses[id] {
			data := c.dataOf(p.extent, id, chunk)
			if data == nil {
				return r.damaged(snapshotPath(c.ID), fmt.Sprintf("has a wrong chunk for %q", p.file.Path))
			}
			if err := write(p, data); err != nil {
				return err
			}
			progress.add(len(data), 0)
		}
		return nil
	})
	d, isDamaged := errors.AsType[*damageError](err)
	switch {
	case isDamaged && !o.Partial:
		err = partlyReadable{fmt.Errorf("%w; backup %s lacks data of %s", d, c.ID, describeAffectedFiles(d.lost, uses))}
	case isDamaged:
		err = nil
		progress.stats.Damage = Damage{Files: planPartial(c.files, lostBytes(d.lost, uses)), Unlisted: c.unlisted}
	case c.unlisted > 0:
		progress.stats.Damage = Damage{Files: planPartial(c.files, nil), Unlisted: c.unlisted}
	}
	return c.Snapshot, c.files, progress.stats, err
}

// lostBytes returns, for each affected file, the number of bytes that are in lost chunks.
func lostBytes(lost []chunkID, uses map[chunkID][]fileExtent) map[*tree.File]int64 {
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

// describeAffectedFiles describes, for an error message, the files whose data is in lost chunks.
func describeAffectedFiles(lost []chunkID, uses map[chunkID][]fileExtent) string {
	files := lostBytes(lost, uses)
	first := uses[lost[0]][0].file.Path
	if len(files) == 1 {
		return fmt.Sprintf("%q", first)
	}
	return fmt.Sprintf("%d files, such as %q", len(files), first)
}
