package tree

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// PauseFunc stops all writers of a directory until resume is called. An error of resume
// means that the pause did not hold.
type PauseFunc func(ctx context.Context) (resume func() error, err error)

// Options say what a capture starts from, and where it puts data.
type Options struct {
	// Known is the result of an earlier capture, whose data is still stored. Files whose
	// stamps match are not read. It must be in order, and is not modified.
	Known []File
	// Store stores c.Changed, and returns sorted extents that cover exactly those ranges,
	// with the hashes of the bytes that it read. It is called for each regular file that
	// is new or may have changed: one call at a time, never during the pause, and again
	// if the file changes again. c is valid until it returns.
	Store func(ctx context.Context, c *Content) ([]Extent, error)
	// Pause is called exactly once, unless the capture fails before. Nil means that
	// nothing writes to the directory, unless Busy is set.
	Pause PauseFunc
	// Busy, without Pause, reads a directory while it is written. The result is a valid tree,
	// but not that of one point in time.
	Busy bool
	// Renames lets a file start from what is stored under its former name; see Content.From. It has
	// no effect with Pause or Busy, where a later pass could find that name in use again.
	Renames bool
	// SpoolDir takes the last changes. Reflinks need it on the directory's mount.
	SpoolDir string
	// SkipUnsupported leaves out entries and extended attributes that are beyond the limits, and
	// names them in Snapshot.Warnings. Otherwise the capture fails with ErrUnsupported. It must
	// not be set if the directory is going to be replaced by the copy.
	SkipUnsupported bool
	Limits          Limits
}

// Snapshot is a directory at one point in time.
type Snapshot struct {
	Files []File        // in the order of ComparePaths
	Pause time.Duration // from the return of Pause to the return of resume
	// Warnings say what Options.SkipUnsupported has left out.
	Warnings []string
}

// Another live pass follows one that stored more than smallPass, and at most half as much
// as the one before. A file counts as fileCost more than its data.
const (
	smallPass = 16 << 20
	fileCost  = 16 << 10
)

var errWritten = errors.New("it changed while nothing should write to it")

// Capture reads dir as it is at one point in time: during the pause.
func Capture(ctx context.Context, dir string, o Options) (Snapshot, error) {
	d, err := Open(dir)
	if err != nil {
		return Snapshot{}, err
	}
	defer d.Close()
	c := capture{Options: o, dir: d, files: o.Known, reliable: hasReliableStamps(d.fds[0]), live: o.Pause != nil || o.Busy}
	var s *spool
	if o.Pause != nil {
		if s, err = newSpool(o.SpoolDir); err != nil {
			return Snapshot{}, err
		}
		defer s.file.Close()
	}
	for before := int64(math.MaxInt64); ; before, c.stored = c.stored, 0 {
		if err := c.pass(ctx, c.compareAndStore); err != nil {
			return Snapshot{}, err
		}
		if !c.live {
			return Snapshot{Files: c.files, Warnings: c.skipped.List()}, nil
		}
		if c.stored > smallPass && c.stored <= before/2 {
			continue
		}
		if o.Pause == nil {
			return Snapshot{Files: withoutOrphans(c.files), Warnings: c.skipped.List()}, nil
		}
		return c.finish(ctx, s)
	}
}

// withoutOrphans removes the files whose directory, and the hard links whose first name, vanished
// during a live pass.
func withoutOrphans(files []File) []File {
	kept := files[:0]
	has := func(path string, is func(Kind) bool) bool {
		i, found := slices.BinarySearchFunc(kept, path, func(f File, path string) int { return ComparePaths(f.Path, path) })
		return found && is(kept[i].Kind)
	}
	for _, f := range files {
		if f.Path == Root || has(Parent(f.Path), func(k Kind) bool { return k == Directory }) &&
			(f.Kind != Hardlink || has(f.Target, func(k Kind) bool { return k != Directory && k != Hardlink })) {
			kept = append(kept, f)
		}
	}
	return kept
}

type capture struct {
	Options
	dir      *Dir
	files    []File    // the result of the last pass
	reliable bool      // see hasReliableStamps
	live     bool      // writers are running
	stored   int64     // in this pass
	skipped  *Warnings // in this pass
}

// contentFunc gives a regular file its extents, at once or after the pass.
type contentFunc func(context.Context, *File, *Content) error

// finish makes the pass in the pause, and then stores what it found.
func (c *capture) finish(ctx context.Context, s *spool) (Snapshot, error) {
	resume, err := c.Pause(ctx)
	if err != nil {
		return Snapshot{}, fmt.Errorf("pause the writers of %s: %w", c.dir.path, err)
	}
	start := time.Now()
	c.live = false
	var later []func() error
	err = c.pass(ctx, func(ctx context.Context, f *File, content *Content) error {
		if s.clone(content) {
			later = append(later, func() error { return c.compareAndStore(ctx, f, content) })
			return nil
		}
		later = append(later, func() error { return c.store(ctx, f, content) })
		if err := content.compare(ctx); err != nil {
			return err
		}
		return c.dir.fail("capture", f.Path, s.copy(ctx, content))
	})
	if resumeErr := resume(); resumeErr != nil {
		err = errors.Join(fmt.Errorf("the pause of the writers of %s did not hold: %w", c.dir.path, resumeErr), err)
	}
	pause := time.Since(start)
	for ; err == nil && len(later) > 0; later = later[1:] {
		err = later[0]()
	}
	if err != nil {
		return Snapshot{}, err
	}
	return Snapshot{Files: c.files, Pause: pause, Warnings: c.skipped.List()}, nil
}

// pass brings c.files up to date. It reads the files whose stamps do not match.
func (c *capture) pass(ctx context.Context, take contentFunc) error {
	c.skipped = new(Warnings)
	found, err := c.dir.walk(ctx, c.Limits, c.skipped)
	if err != nil {
		return err
	}
	if err := c.checkSkipped(); err != nil {
		return err
	}
	var former map[string]*File
	if c.Renames && c.Pause == nil && !c.Busy {
		former = formerNames(c.files, found)
	}
	known, n := c.files, 0
	for i := range found {
		f := &found[n] // files that vanish are left out
		*f = found[i]
		for len(known) > 0 && ComparePaths(known[0].Path, f.Path) < 0 {
			known = known[1:]
		}
		var err error
		switch same := len(known) > 0 && known[0].Path == f.Path && known[0].Kind == f.Kind; {
		case f.Kind == Hardlink:
		case same && known[0].Stamp.Matches(f.Stamp):
			*f = known[0]
		case same:
			err = c.read(ctx, f, known[0].Extents, take)
		case former[f.Path] != nil:
			old := former[f.Path]
			err = c.read(ctx, f, old.Extents, func(ctx context.Context, f *File, content *Content) error {
				content.From = old.Path
				return take(ctx, f, content)
			})
		default:
			err = c.read(ctx, f, nil, take)
		}
		if err == nil {
			n++
		} else if err != errWritten {
			return err
		} else if !c.live {
			return c.dir.fail("capture", f.Path, err)
		}
	}
	c.files = found[:n]
	return c.checkSkipped()
}

// checkSkipped returns an error if the pass has left something out, and must not.
func (c *capture) checkSkipped() error {
	skipped := c.skipped.List()
	if c.SkipUnsupported || len(skipped) == 0 {
		return nil
	}
	return fmt.Errorf("%w from %s: %s; remove or change it, and try again", ErrUnsupported, c.dir.path, skipped[0])
}

// read completes a file of a walk. It returns errWritten if the file is gone, or changes
// although no writer should run.
func (c *capture) read(ctx context.Context, f *File, known []Extent, take contentFunc) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// All that makes a stamp trustworthy must precede the reads that it stands for.
	now := fileTime()
	h, err := c.dir.pin(f.Path)
	if isGone(err) {
		return errWritten
	} else if err != nil {
		return c.dir.fail("open", f.Path, err)
	}
	defer h.close()
	if h.Kind != f.Kind || h.Size > maxSize {
		return errWritten
	}
	walked, idle := f.Stamp, age(h.Stamp, now)
	var content *Content
	var fd int
	if h.Kind == Regular {
		if fd, err = h.open(unix.O_RDONLY); err != nil {
			return c.dir.fail("open", f.Path, err)
		}
		content = &Content{Path: f.Path, Size: h.Size, Known: known, source: os.NewFile(uintptr(fd), filepath.Join(c.dir.path, f.Path))}
		defer content.source.Close()
	}
	complete := true
	if content == nil || !hasNoXattrs(fd) {
		if complete, err = h.readMetadata(); err != nil {
			return c.dir.fail("read", f.Path, err)
		}
	}
	if !complete {
		c.skipped.Add(f.Path, "has more extended attributes than can be copied: the limits are 512 KiB in all and 64 KiB of names")
	}
	*f = h.File
	// An incomplete entry gets no stamp, so that every later capture notices what is missing.
	trusted := c.reliable && idle > 0 && complete
	if content != nil {
		trusted = trusted && (hasNoWriter(fd) || c.live && idle > directWriteTime && exposeWriters(fd))
		if content.data, err = dataRanges(fd, f.Size); err != nil {
			return c.dir.fail("find the holes of", f.Path, err)
		}
		if err := take(ctx, f, content); err != nil {
			return err
		}
	}
	if !trusted {
		f.Stamp = Stamp{}
	}
	var st unix.Statx_t
	if !c.live && (statx(h.fd, "", &st) != nil || describe(f.Path, &st).Stamp != walked) {
		return errWritten
	}
	return nil
}

func (c *capture) compareAndStore(ctx context.Context, f *File, content *Content) error {
	if err := content.compare(ctx); err != nil {
		return err
	}
	return c.store(ctx, f, content)
}

func (c *capture) store(ctx context.Context, f *File, content *Content) error {
	added, err := c.Store(ctx, content)
	if err != nil {
		return err
	}
	if missing := Subtract(content.Changed, Ranges(added)); len(missing) > 0 {
		return c.dir.fail("capture", f.Path, fmt.Errorf("%d bytes at %d were not stored", missing[0].Length, missing[0].Offset))
	}
	c.stored += fileCost
	for _, r := range content.Changed {
		c.stored += r.Length
	}
	f.Extents = Merge(content.Kept, added)
	return nil
}
