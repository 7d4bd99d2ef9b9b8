package backup

import (
	"context"
	"errors"
	"fmt"

	"shoal/task/volume/target"
	"shoal/task/volume/tree"
)

// ReadOptions are the options of Restore and Verify. Both are optional.
type ReadOptions struct {
	Limit    int64       // bytes per second
	Progress func(Stats) // called up to five times a second; it must not block
}

// Verify rehearses the restore of a snapshot: it does all but write the files. In a repository of
// this cluster, it marks damaged packs, so that the next backup sends their data again.
func (r *Repository) Verify(ctx context.Context, id string, o ReadOptions) (Snapshot, Stats, error) {
	s, _, stats, err := r.read(ctx, id, o, func(piece, []byte) error { return nil })
	return s, stats, err
}

// read calls write with the data of each extent of a snapshot, concurrently and in any order.
func (r *Repository) read(ctx context.Context, id string, o ReadOptions, write func(piece, []byte) error) (Snapshot, []tree.File, Stats, error) {
	ctx = target.WithLimit(ctx, o.Limit)
	if r.isOurs {
		// A target that takes no writes can still be read, and Prune cannot run there either.
		if l, err := r.lock(ctx, useLock); err == nil {
			defer l.release(ctx)
		}
	}
	s, err := r.readRecord(ctx, id)
	if err != nil {
		return Snapshot{}, nil, Stats{}, err
	}
	x, err := r.loadIndex(ctx)
	if err != nil {
		return s.Snapshot, nil, Stats{}, err
	}
	progress := meter{progress: o.Progress, stats: Stats{Total: s.Bytes, Warnings: r.warnings(x)}}
	m, err := r.readManifest(ctx, x, s)
	if err != nil {
		return s.Snapshot, nil, progress.stats, err
	}
	uses := make(map[chunkID][]piece, len(m.chunks))
	for p, id := range m.pieces {
		uses[id] = append(uses[id], p)
	}
	err = r.download(ctx, x, m.chunks, &progress, func(id chunkID, data []byte) error {
		sum := tree.Sum(data)
		for _, p := range uses[id] {
			if p.extent.Length != int64(len(data)) || p.extent.Hash != sum {
				return r.damaged(snapshotPath(s.ID), fmt.Sprintf("has a wrong chunk for %q", p.file.Path))
			}
			if err := write(p, data); err != nil {
				return err
			}
			progress.add(len(data), 0)
		}
		return nil
	})
	if d, ok := errors.AsType[*damage](err); ok {
		err = fmt.Errorf("%w; backup %s lacks data of %s: make a new backup, or use another", d, s.ID, affected(d.lost, uses))
	}
	return s.Snapshot, m.files, progress.stats, err
}

// affected describes the files that need lost chunks.
func affected(lost []chunkID, uses map[chunkID][]piece) string {
	files := map[*tree.File]bool{}
	for _, id := range lost {
		for _, p := range uses[id] {
			files[p.file] = true
		}
	}
	first := uses[lost[0]][0].file.Path
	if len(files) == 1 {
		return fmt.Sprintf("%q", first)
	}
	return fmt.Sprintf("%d files, such as %q", len(files), first)
}
