package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

const (
	// frameSize is the data that is compressed as one chunk.
	frameSize = 1 << 20
	// newDataBlock replaces blockSize for data that overwrites nothing. Most of it never changes, and each block needs memory.
	newDataBlock = 128 << 10
)

// Segment collects the changes of several volumes. After an error, it must be dropped, and the chains are as before.
type Segment struct {
	changes *Repository
	series  *Series
	number  uint64

	mu sync.Mutex
	// data has the frames that are not uploaded yet, and pending their descriptions.
	data     []byte
	pending  []*frame
	objects  int
	captures []*changeCapture
}

// NewSegment begins the next segment of a series. r is the repository ChangesName.
func (r *Repository) NewSegment(series *Series) *Segment {
	// A number is never used again, because a write that has timed out may still arrive.
	series.last++
	return &Segment{changes: r, series: series, number: series.last}
}

func (s *Segment) id() string { return segmentID(s.series.name, s.number) }

// changeCapture has the changes of one volume.
type changeCapture struct {
	segment  *Segment
	chain    *Chain
	baseline *tree.Baseline
	// plain is the frame that is being filled. buffer has the block that is being read.
	plain, buffer []byte
	frames        []*frame
	sources       map[place]source
	paths         map[uint64]string
	cost, added   int64

	snapshot tree.Snapshot
	result   part
}

// Capture adds what has changed in dir since the last snapshot of a chain. o.Baseline must have the files of that snapshot.
// Calls for different chains may be concurrent. It returns warnings about what it has skipped.
func (s *Segment) Capture(ctx context.Context, chain *Chain, dir string, o tree.Options, labels map[string]string) ([]string, error) {
	c := &changeCapture{segment: s, chain: chain, baseline: o.Baseline, sources: map[place]source{}, paths: map[uint64]string{}}
	o.Store = c.store
	o.SkipUnsupported = true
	var err error
	if c.snapshot, err = tree.Capture(ctx, dir, o); err != nil {
		return nil, err
	}
	if err := c.finishFrame(ctx); err != nil {
		return nil, err
	}
	if err := c.describe(labels); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.captures = append(s.captures, c)
	return c.snapshot.Warnings, nil
}

// store adds the changed ranges of a file to the frames.
func (c *changeCapture) store(ctx context.Context, content *tree.Content) (extents []tree.Extent, _ error) {
	formerPath, former := c.formerFile(content)
	for i, r := range content.Changed {
		in := content.Open(i)
		for at := r.Offset; at < r.End(); {
			for len(former) > 0 && former[0].Offset < at {
				former = former[1:]
			}
			length := blockLength(content, at, r.End())
			if len(former) > 0 && former[0].Offset == at {
				length = min(former[0].Length, r.End()-at)
			}
			c.buffer = slices.Grow(c.buffer[:0], int(length))[:length]
			if _, err := io.ReadFull(in, c.buffer); err != nil {
				return nil, err
			}
			e := tree.Extent{Offset: at, Length: length, Hash: tree.Sum(c.buffer)}
			if len(former) > 0 && former[0] == e {
				c.sources[place{content.Path, e}] = source{formerPath: formerPath}
			} else if err := c.addBlock(ctx, place{content.Path, e}); err != nil {
				return nil, err
			}
			extents = append(extents, e)
			at += length
		}
	}
	return extents, nil
}

// formerFile returns the stored file that a new file was probably renamed from. PostgreSQL reuses its logs in that way.
func (c *changeCapture) formerFile(content *tree.Content) (path string, extents []tree.Extent) {
	if content.Size < minBlockedFile {
		return "", nil
	}
	c.paths[content.Inode] = content.Path
	path, isKnown := c.chain.paths[content.Inode]
	if !isKnown || path == content.Path {
		return "", nil
	}
	if f, _ := c.baseline.Files().Get(path); f != nil {
		return path, f.Extents
	}
	return "", nil
}

// blockLength returns the length of the block that begins at an offset in a changed range.
func blockLength(content *tree.Content, at, end int64) int64 {
	size := int64(newDataBlock)
	// The last block of a growing file is stored again with each change, so it is small, too.
	if n := len(content.Known); n > 0 && (at < content.Known[n-1].End() || end-at < newDataBlock) {
		size = blockSize
	}
	return min(size-at%size, end-at)
}

// addBlock adds the block in c.buffer to the present frame.
func (c *changeCapture) addBlock(ctx context.Context, p place) error {
	if len(c.plain)+len(c.buffer) > frameSize {
		if err := c.finishFrame(ctx); err != nil {
			return err
		}
	}
	c.sources[p] = source{frame: len(c.frames), position: len(c.plain)}
	c.plain = append(c.plain, c.buffer...)
	return context.Cause(ctx)
}

func (c *changeCapture) finishFrame(ctx context.Context) error {
	if len(c.plain) == 0 {
		return nil
	}
	keys := c.segment.changes.keys
	id := keys.id(c.plain)
	sealed := scratch.Get().(*[]byte)
	defer scratch.Put(sealed)
	*sealed = keys.sealInto(*sealed, id.label(), c.plain)
	f := &frame{ID: id[:], Length: uint32(len(*sealed))}
	c.frames = append(c.frames, f)
	c.cost += int64(len(c.plain))
	c.added += int64(f.Length)
	c.plain = c.plain[:0]
	return c.segment.addFrame(ctx, f, *sealed)
}

// addFrame sets the place of a frame. It uploads a further object whenever the frames fill one, which limits the memory.
func (s *Segment) addFrame(ctx context.Context, f *frame, sealed []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.Offset = uint32(len(s.data))
	s.data = append(s.data, sealed...)
	s.pending = append(s.pending, f)
	if len(s.data) < s.changes.packSize {
		return nil
	}
	s.objects++
	for _, stored := range s.pending {
		stored.Object = s.objects
	}
	data := s.data
	s.data, s.pending = nil, nil
	return s.changes.store.Put(ctx, segmentPath(s.id(), s.objects), data)
}

// describe sets c.result, which has no edits if only stamps have changed.
func (c *changeCapture) describe(labels map[string]string) error {
	next := part{link: c.chain.last}
	totals := c.baseline.Files().Totals()
	for path, i := range tree.Differences(c.snapshot.Replaced, c.snapshot.Files) {
		before, _ := c.baseline.Files().Get(path)
		if before != nil && i >= 0 && before.HasSameContent(&c.snapshot.Files[i]) {
			continue
		}
		var kept []tree.Extent
		if before != nil {
			kept = before.Extents
			totals.Subtract(before)
			next.Bytes -= dataSize(before)
		}
		if i < 0 {
			next.edits = appendEdit(next.edits, edit{Path: path, isRemoved: true})
			continue
		}
		after := &c.snapshot.Files[i]
		totals.Add(after)
		next.Bytes += dataSize(after)
		e, err := c.editFor(after, kept)
		if err != nil {
			return err
		}
		next.edits = appendEdit(next.edits, e)
	}
	next.ID = c.segment.id()
	next.Time = time.Now().UTC()
	next.Labels = labels
	next.Files = totals.Entries - 1
	next.Sum = totals.Sum
	next.Added = c.added + int64(len(next.edits))
	next.Cost += c.cost + int64(len(next.edits)) + segmentCost
	next.Segments = c.segment.appendTo(next.Segments)
	c.result = next
	return nil
}

func (c *changeCapture) editFor(f *tree.File, before []tree.Extent) (edit, error) {
	e := edit{File: *f, data: tree.Ranges(f.Extents)}
	e.Extents = newExtents(before, f.Extents)
	for _, extent := range e.Extents {
		s, isStored := c.sources[place{f.Path, extent}]
		if !isStored {
			return e, fmt.Errorf("%d bytes at %d of %q were not stored", extent.Length, extent.Offset, f.Path)
		}
		e.sources = append(e.sources, s)
	}
	return e, nil
}

// appendTo returns a copy of a list of segments that ends with this segment.
func (s *Segment) appendTo(runs []run) []run {
	runs = slices.Clone(runs)
	if n := len(runs); n > 0 && runs[n-1].Series == s.series.name && runs[n-1].Last+1 == s.number {
		runs[n-1].Last++
		return runs
	}
	return append(runs, run{Series: s.series.name, First: s.number, Last: s.number})
}

// Commit stores the segment, unless nothing has changed. The chains and their baselines then have the captured files.
func (s *Segment) Commit(ctx context.Context) (err error) {
	var index []byte
	for _, c := range s.captures {
		if len(c.result.edits) == 0 {
			continue
		}
		c.result.Frames = nil
		for _, f := range c.frames {
			c.result.Frames = append(c.result.Frames, *f)
		}
		if index, err = appendPart(index, c.result); err != nil {
			return err
		}
	}
	if len(index) > 0 {
		name := segmentPath(s.id(), 0)
		sealed := s.changes.keys.seal(name, index)
		if err := s.changes.store.Put(ctx, name, slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(sealed))), sealed, s.data)); err != nil {
			return err
		}
	}
	for _, c := range s.captures {
		c.baseline.Advance(c.snapshot)
		maps.Copy(c.chain.paths, c.paths)
		if len(c.result.edits) > 0 {
			c.chain.last = c.result.link
		}
	}
	return nil
}
