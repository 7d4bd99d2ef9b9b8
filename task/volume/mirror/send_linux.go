package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Stats describes one transfer. The sender and the receiver get the same numbers.
type Stats struct {
	Files int           // the number of entries of all kinds in the tree, excluding its root
	Bytes int64         // the total size of the entries, including holes in sparse files
	Sent  int64         // the bytes of file data that were transferred
	Edits int           // the number of entries that were added, changed or removed
	Pause time.Duration // how long the source's writers were paused
	// Warnings lists what was skipped because of SendOptions.SkipUnsupported. It is only set for the sender.
	Warnings []string
}

// SendOptions are the options for sending a directory's changes to a replica. The fields up to SpoolDir
// control how a directory that is in use is read; see tree.Options.
type SendOptions struct {
	Pause      tree.PauseFunc
	Gather     func(context.Context) error
	CheckPause func(context.Context, time.Duration) error
	Busy       bool
	SpoolDir   string
	// SkipUnsupported skips entries that exceed the limits and extended attributes that the receiver cannot
	// store, and copies the rest of the tree. See Stats.Warnings and Replica.Warnings. Without this option,
	// the round fails. It must not be set for a volume move.
	SkipUnsupported bool
	// History, if set, is used and updated by repeated transfers to the same replica.
	History *History
	// Verify repeats the last transfer of History without reading the directory. It fails with ErrOutdated unless the
	// replica already has that data.
	Verify bool
	// Progress, if set, is called with the current value of Stats.Sent. It is called often and must return quickly.
	Progress func(sent int64)
}

// Send reads the index of a replica, and writes to w the changes that make the replica equal to a
// point-in-time snapshot of dir. If Send fails, it also tries to send the error to the receiver. It writes
// nothing while the writers of dir are paused. Canceling ctx does not interrupt a blocked read or write.
func Send(ctx context.Context, w io.Writer, index io.Reader, dir string, o SendOptions) (Stats, error) {
	known, err := readIndex(index)
	s := sender{w: newFrameWriter(w, cmp.Or(known.omitted, known.sum)), progress: o.Progress}
	s.writeBlocks = s.w.blocks
	if known.wantsCompressed {
		s.writeBlocks = s.w.compressedBlocks
	}
	if err != nil {
		err = fmt.Errorf("read the index of the copy: %w", err)
	} else {
		err = s.send(ctx, known, dir, o)
	}
	if err != nil {
		s.w.frame(frameError, fmt.Appendf(nil, "%.8000s", err))
		_ = s.w.Flush() // the first error is more informative
		return s.stats, err
	}
	return s.stats, s.w.Flush()
}

type sender struct {
	w        *frameWriter
	blocks   blockReader
	stats    Stats
	progress func(int64)
	// writeBlocks writes data in the form that the replica has asked for.
	writeBlocks func([]tree.Extent, []byte) error
}

// capture takes a snapshot of dir, and sends the file content that the replica does not have.
func (s *sender) capture(ctx context.Context, replica index, dir string, o SendOptions) (tree.Snapshot, error) {
	wasCurrent := o.History.adopt(&replica)
	if o.Verify {
		if !wasCurrent {
			return tree.Snapshot{}, ErrOutdated
		}
		return tree.Snapshot{Warnings: o.History.warnings}, nil
	}
	options := tree.Options{
		Baseline:        &o.History.Baseline,
		Hashes:          o.History.Hashes,
		Gather:          o.Gather,
		CheckPause:      o.CheckPause,
		Store:           s.store,
		Busy:            o.Busy,
		Renames:         true,
		SpoolDir:        o.SpoolDir,
		SkipUnsupported: o.SkipUnsupported,
		MaxName:         maxName,
	}
	if o.Pause != nil {
		options.Pause = func(ctx context.Context) (func() error, error) {
			if err := s.w.Flush(); err != nil { // do not pause the writers if the receiver has disconnected
				return nil, err
			}
			return o.Pause(ctx)
		}
	}
	return tree.Capture(ctx, dir, options)
}

func (s *sender) send(ctx context.Context, replica index, dir string, o SendOptions) error {
	isIncremental := o.History != nil
	if o.History == nil {
		o.History = new(History)
	}
	snapshot, err := s.capture(ctx, replica, dir, o)
	if err != nil {
		return err
	}
	for path, i := range tree.Differences(snapshot.Replaced, snapshot.Files) {
		s.stats.Edits++
		if i < 0 {
			s.w.frame(frameRemove, tree.AppendString(s.w.body, path))
		} else {
			f := &snapshot.Files[i]
			s.w.frame(frameEntry, tree.AppendStamp(tree.AppendEntry(s.w.body, &f.Entry), f.Stamp))
		}
	}
	if !o.Verify {
		o.History.Baseline.Advance(snapshot)
		o.History.warnings = snapshot.Warnings
	}
	files := o.History.Baseline.Files()
	s.stats.Files, s.stats.Bytes = size(files.Totals())
	s.stats.Pause = snapshot.Pause
	s.stats.Warnings = snapshot.Warnings
	sum := files.Totals().Sum
	if !isIncremental {
		sum = digest(files, nil, nil)
	}
	s.w.frame(frameEnd, appendUints(s.w.body, sum, uint64(snapshot.Pause), flag(o.SkipUnsupported), flag(isIncremental)))
	return nil
}

// store sends the changed parts of one file's content.
func (s *sender) store(ctx context.Context, c *tree.Content) ([]tree.Extent, error) {
	if c.From != "" {
		s.w.frame(frameRename, tree.AppendString(tree.AppendString(s.w.body, c.From), c.Path))
	}
	var fresh uint64
	if len(c.Known) == 0 {
		fresh = 1
	} else if len(c.Kept) == len(c.Known) && len(c.Changed) == 0 {
		return nil, nil
	}
	s.w.frame(frameFile, appendUints(tree.AppendString(s.w.body, c.Path), uint64(c.Size), fresh))
	for _, hole := range tree.Subtract(tree.Subtract(tree.Ranges(c.Known), tree.Ranges(c.Kept)), c.Changed) {
		if hole.Offset < c.Size {
			s.w.frame(frameHole, appendUints(s.w.body, uint64(hole.Offset), uint64(min(hole.End(), c.Size)-hole.Offset)))
		}
	}
	return s.blocks.read(ctx, c, func(extents []tree.Extent, data []byte) error {
		err := s.writeBlocks(extents, data)
		if s.stats.Sent += int64(len(data)); s.progress != nil {
			s.progress(s.stats.Sent)
		}
		return err
	})
}

// blockReader splits file data into blocks.
type blockReader struct{ buf []byte }

// read reads the ranges in c.Changed and returns their blocks. It also passes the blocks and their data to
// emit, at most maxData bytes at a time.
func (b *blockReader) read(ctx context.Context, c *tree.Content, emit func([]tree.Extent, []byte) error) ([]tree.Extent, error) {
	if b.buf == nil {
		b.buf = make([]byte, maxData)
	}
	var all []tree.Extent
	for i, r := range c.Changed {
		for in, at := c.Open(i), r.Offset; at < r.End(); {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			data, first := b.buf[:min(r.End()-at, maxData-at%blockSize)], len(all)
			if _, err := io.ReadFull(in, data); err != nil {
				return nil, err
			}
			for rest := data; len(rest) > 0; {
				n := min(int64(len(rest)), blockSize-at%blockSize)
				all = append(all, tree.Extent{Range: tree.Range{Offset: at, Length: n}, Hash: tree.Sum(rest[:n])})
				rest, at = rest[n:], at+n
			}
			if err := emit(all[first:], data); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}
