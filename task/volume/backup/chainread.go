package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A chain is a base with the segments that follow it. Each of its segments is a snapshot of the volume.

const (
	// maxSmallReads is the number of indexes or records that are read at a time. Their time is mostly the target's latency.
	maxSmallReads = 16
	// replayBatch limits the indexes that are in memory.
	replayBatch = 8 * maxSmallReads
)

// replayed is a snapshot in a chain.
type replayed struct {
	link
	*replay
	// index has the chunks of the base, and the frames of the segments.
	index *index
}

// replayChain reads the list of files of a base or a segment.
func (r *Repository) replayChain(ctx context.Context, id string) (c replayed, err error) {
	c.Base = id
	var changes *Repository
	if isSegmentID(id) {
		if changes, err = r.openChanges(ctx); err != nil {
			return c, err
		}
		last, err := changes.readPart(ctx, id, r.options.Volume)
		if err != nil {
			return c, err
		}
		c.link = last.link
	}
	base, err := r.readRecord(ctx, c.Base)
	if err != nil {
		return c, err
	}
	if changes == nil {
		c.link = link{Snapshot: base.Snapshot, Volume: r.options.Volume, Base: id, BaseTime: base.Time}
	}
	if c.index, err = r.loadIndex(ctx); err != nil {
		return c, err
	}
	m, err := r.readManifest(ctx, c.index, base)
	if err != nil {
		return c, err
	}
	blocks, err := r.readBlocks(ctx, c.index, base, len(m.chunks))
	if err != nil {
		return c, err
	}
	c.replay = newReplay(m, blocks)
	for batch := range slices.Chunk(c.segmentIDs(), replayBatch) {
		if err := c.applySegments(ctx, changes, batch); err != nil {
			return c, fmt.Errorf("read the changes of %s: %w", c.Volume, err)
		}
	}
	return c, nil
}

func (c replayed) applySegments(ctx context.Context, changes *Repository, ids []string) error {
	parts := make([]part, len(ids))
	group, reading := errgroup.WithContext(ctx)
	group.SetLimit(maxSmallReads)
	for i, id := range ids {
		group.Go(func() (err error) {
			parts[i], err = changes.readPart(reading, id, c.Volume)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, p := range parts {
		edits, err := decodeEdits(p.edits, len(p.Frames))
		if err == nil {
			err = c.apply(edits, c.index.addFrames(changes, p))
		}
		if err != nil {
			return changes.damaged(segmentPath(p.ID, 0), "has invalid changes: "+err.Error())
		}
	}
	return nil
}

// checkSum returns an error unless the replay has led to the files that the writer of the last segment had.
func (c replayed) checkSum(totals tree.Totals) error {
	if isSegmentID(c.ID) && totals.Sum != c.Sum {
		return fmt.Errorf("%w: the changes of %s up to %s do not add up", ErrDamaged, c.Volume, c.ID)
	}
	return nil
}

// blockPlace identifies data that is only a part of a chunk.
type blockPlace struct {
	chunk chunkID
	hash  tree.Hash
}

// openSegment is openSnapshot for a segment.
func (r *Repository) openSegment(ctx context.Context, id string, o ReadOptions) (contents, error) {
	chain, err := r.replayChain(ctx, id)
	c := contents{Snapshot: chain.Snapshot, index: chain.index, positions: map[blockPlace]int{}}
	if err != nil {
		return c, err
	}
	var totals tree.Totals
	for f, pieces := range chain.files {
		totals.Add(&f)
		c.files = append(c.files, f)
		for _, p := range pieces {
			c.chunks = append(c.chunks, *p.chunk)
			if p.position > 0 {
				c.positions[blockPlace{*p.chunk, p.Hash}] = p.position
			}
		}
	}
	if err := chain.checkSum(totals); err != nil {
		return c, err
	}
	if c.manifest, err = c.selectPaths(o.Paths); err != nil {
		return c, fmt.Errorf("backup %s: %w", id, err)
	}
	return c, nil
}

// readBackSegments is ReadBack for the repository ChangesName.
func (r *Repository) readBackSegments(ctx context.Context, since, until time.Time, maxBytes int64, m *meter) (isPartial bool, _ error) {
	objects, err := r.Unlisted(ctx)
	if err != nil {
		return false, err
	}
	sizes := map[string]int64{}
	for _, o := range objects {
		if isSegmentID(o.ID) && isTurn(crc32.ChecksumIEEE([]byte(o.ID)), since, until) {
			sizes[o.ID] += o.Size
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentReads)
	for id, size := range sizes { // The order is random.
		maxBytes -= size
		if maxBytes >= 0 {
			group.Go(func() error { return r.verifySegment(ctx, id, m) })
		}
	}
	return maxBytes < 0, group.Wait()
}

func (r *Repository) verifySegment(ctx context.Context, id string, m *meter) error {
	parts, err := r.readSegment(ctx, id)
	x := &index{chunks: map[chunkID]location{}}
	var frames []chunkID
	for _, p := range parts {
		frames = append(frames, x.addFrames(r, p)...)
	}
	if err == nil {
		err = r.download(ctx, x, frames, m, func(chunkID, []byte) error { return nil })
	}
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	// A segment without an index has just expired, or was never finished. Pruning notices if a moment needs it.
	if _, indexErr := r.store.Get(ctx, segmentPath(id, 0), 0, 1); errors.Is(indexErr, fs.ErrNotExist) {
		return nil
	}
	return err
}
