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

	"github.com/shoal-cluster/shoal/task/volume/writes"
)

// PauseFunc pauses all processes that write to a directory, until resume is called. If resume returns an
// error, the writers did not stay paused the whole time.
type PauseFunc func(ctx context.Context) (resume func() error, err error)

// Options configures which earlier state a capture starts from, and where it stores data.
type Options struct {
	// Known is the result of an earlier snapshot whose data is still stored. Files whose inode, size and
	// timestamps are unchanged are not read again. The list must be sorted by path, and is not modified.
	Known []File
	// Baseline, if set, replaces Known. If it tracks the directory and Pause is set, the snapshot has only the files that may have changed.
	Baseline *Baseline
	// Hashes, if set, limits the reading of a changed file to the ranges that were written since an earlier capture.
	Hashes *HashCache
	// Store stores the ranges in c.Changed, and returns sorted extents that cover exactly these ranges, with
	// the hashes of the bytes that it read. It is called for each regular file that is new or may have
	// changed, and again if the file changes again. Calls are never concurrent, and never happen while the
	// writers are paused. c is only valid until Store returns.
	Store func(ctx context.Context, c *Content) ([]Extent, error)
	// Pause is called exactly once, unless the capture fails earlier. If Pause is nil and Busy is not set,
	// nothing may write to the directory.
	Pause PauseFunc
	// Gather, if set, waits until the other captures that share the pause have stored most of their changes.
	Gather func(context.Context) error
	// CheckPause, if set, gets an estimate of the length of the pause. If it returns an error, the capture fails without a pause.
	CheckPause func(context.Context, time.Duration) error
	// Busy, when Pause is nil, allows reading a directory while it is being written. The result is a valid
	// tree, but not a snapshot of a single point in time.
	Busy bool
	// Renames lets a renamed file reuse the data that is stored under its old name. See Content.From. It has
	// no effect with Pause or Busy, because a later pass could find the old name in use again.
	Renames bool
	// SpoolDir is the directory that temporarily holds the changes read during the pause. For reflinks to
	// work, it must be on the same mount as the captured directory.
	SpoolDir string
	// SpoolLimit, if set, fails a capture that would copy more bytes into SpoolDir.
	SpoolLimit int64
	// StoreLater delays all calls of Store until the directory was captured. That takes as little time as copying the
	// changes, but SpoolDir needs space for them. It has no effect without Pause.
	StoreLater bool
	// FirstPass, if set, saves a capture with StoreLater most of its first pass. Only one capture may use it.
	FirstPass *FirstPass
	// Captured, if set, is called as soon as the directory may change without affecting the snapshot.
	Captured func(pause time.Duration)
	// SkipUnsupported skips entries and extended attributes that exceed the limits, and lists them in
	// Snapshot.Warnings. Without this option, the capture fails with ErrUnsupported. It must not be set if
	// the copy is going to replace the directory.
	SkipUnsupported bool
	// MaxName, if set, is the maximum length of one path component, in bytes.
	MaxName int
	// File limits the capture to the entry of this name. The rest of the directory may change at any time.
	File string
}

// Snapshot is a directory at one point in time.
type Snapshot struct {
	Files []File        // in the order of ComparePaths
	Pause time.Duration // the time from the return of Pause to the return of resume
	// Replaced has the known files that Files replaces. All other files of Options.Baseline are unchanged.
	Replaced []File
	// Warnings lists what was skipped because of Options.SkipUnsupported.
	Warnings []string
}

// A live pass (one without a pause) is followed by another if it stored more than smallPass bytes, and at
// most half as much as the pass before it. Each file counts as its data plus fileCost bytes.
const (
	smallPass = 16 << 20
	fileCost  = 16 << 10
	// smallCachedPass is how much the last live pass with a HashCache may store without being followed by passes into the spool.
	smallCachedPass = 2 << 20
)

// ErrWritten means that a process that was not paused has changed a file during the pause.
var ErrWritten = errors.New("the file changed although all writers were paused")

// Capture takes a snapshot of dir as it is at a single point in time, which is while its writers are paused.
func Capture(ctx context.Context, dir string, o Options) (Snapshot, error) {
	d, err := Open(dir)
	if err != nil {
		return Snapshot{}, err
	}
	defer d.Close()
	d.only = o.File
	c, err := newCapture(d, o, o.Pause != nil)
	if err != nil {
		return Snapshot{}, err
	}
	c.live = o.Pause != nil || o.Busy
	if o.Pause == nil {
		if _, err := c.storeLive(ctx); err != nil {
			return Snapshot{}, err
		}
		if c.live {
			c.files = withoutOrphans(c.files)
		}
		return c.captured(c.files, 0), nil
	}
	if err := c.openSpool(); err != nil {
		return Snapshot{}, err
	}
	defer c.spool.file.Close()
	isCaughtUp := false
	if !o.StoreLater {
		isCaughtUp, err = c.storeLive(ctx)
	}
	if err == nil && !isCaughtUp {
		err = c.repeatPass(ctx, c.fastestWay())
	}
	if err == nil {
		err = c.preparePause(ctx)
	}
	if err != nil {
		return Snapshot{}, err
	}
	return c.finish(ctx)
}

func newCapture(d *Dir, o Options, mayTrack bool) (*capture, error) {
	c := &capture{Options: o, dir: d, reliable: hasReliableStamps(d.fds[0]), live: true}
	if b := o.Baseline; b != nil && b.tracker != nil && mayTrack {
		c.tracked = &tracked{tracker: b.tracker, found: map[string]*File{}}
		return c, b.tracker.beginCapture(d)
	} else if b != nil {
		c.Known = b.files.Files()
	}
	c.files = c.Known
	return c, nil
}

// storeLive stores the changes in one or more passes. It reports whether the last pass has found few changes.
func (c *capture) storeLive(ctx context.Context) (isCaughtUp bool, _ error) {
	if c.readsOnlyChanges() && c.Pause != nil {
		err := c.repeatPass(ctx, c.compareAndStore)
		return c.stored <= smallCachedPass, err
	}
	for before := int64(math.MaxInt64); ; before = c.stored {
		if err := c.pass(ctx, c.compareAndStore); err != nil {
			return false, err
		}
		isCaughtUp = !c.live || c.stored <= smallPass
		if isCaughtUp || c.stored > before/2 {
			return isCaughtUp, nil
		}
	}
}

// readsOnlyChanges reports whether a pass takes the less time the sooner it follows another pass.
func (c *capture) readsOnlyChanges() bool { return c.Hashes != nil || c.tracked != nil }

// captured returns the snapshot, and announces it.
func (c *capture) captured(files []File, pause time.Duration) Snapshot {
	if c.Captured != nil {
		c.Captured(pause)
	}
	return Snapshot{Files: files, Replaced: c.Known, Pause: pause, Warnings: c.skipped.List()}
}

// withoutOrphans removes the files whose parent directory disappeared during a live pass, and the hard links
// whose target disappeared.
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
	dir   *Dir
	files []File // the result of the last pass
	// reliable is true if the file system updates a file's timestamps even for writes through a memory
	// mapping. See hasReliableStamps.
	reliable bool
	live     bool      // writers are running
	stored   int64     // the bytes stored in the current pass
	skipped  *Warnings // what was skipped in the current pass
	spool    *spool
	// spooled has the content that waits in the spool, by path.
	spooled map[string]*Content
	tracked *tracked // nil if each pass walks the whole tree
	// recurring is the time that the current pass has spent on work that a pause would have to repeat.
	recurring time.Duration
	// rereading is the time that the current pass has spent on files that each pass reads whole.
	rereading   time.Duration
	storing     time.Duration // the time that the current pass has spent in Store
	storedFiles int64
	took        time.Duration // the duration of the last pass
}

// contentFunc sets the extents of a regular file, either immediately or after the pass.
type contentFunc func(context.Context, *File, *Content) error

// pass brings the capture's files up to date. It reads only the files whose inode, size or timestamps have changed.
func (c *capture) pass(ctx context.Context, take contentFunc) error {
	c.stored = 0
	c.recurring = 0
	c.rereading = 0
	c.storing = 0
	c.storedFiles = 0
	start := time.Now()
	defer func() { c.took = time.Since(start) }()
	c.skipped = new(Warnings)
	visit := c.passOverAll
	if c.tracked != nil {
		visit = c.passOverChanges
	}
	if err := visit(ctx, take); err != nil {
		return err
	}
	return c.checkSkipped()
}

// passOverAll is a pass that walks the whole tree.
func (c *capture) passOverAll(ctx context.Context, take contentFunc) error {
	start := time.Now()
	found, err := c.dir.walk(ctx, c.MaxName, c.skipped)
	if err != nil {
		return err
	}
	c.recurring = time.Since(start)
	if err := c.checkSkipped(); err != nil {
		return err
	}
	c.Hashes.beginPass(found)
	var former map[string]*File
	if c.Renames && c.Pause == nil && !c.Busy {
		former = detectRenames(c.files, found)
	}
	known, n := c.files, 0
	for i := range found {
		f := &found[n] // files that disappear during the pass are left out
		*f = found[i]
		for len(known) > 0 && ComparePaths(known[0].Path, f.Path) < 0 {
			known = known[1:]
		}
		var err error
		switch {
		case len(known) > 0 && known[0].Path == f.Path:
			err = c.update(ctx, f, &known[0], take)
		case former[f.Path] != nil:
			old := former[f.Path]
			err = c.read(ctx, f, old.Extents, func(ctx context.Context, f *File, content *Content) error {
				content.From = old.Path
				return take(ctx, f, content)
			})
		default:
			err = c.update(ctx, f, nil, take)
		}
		if err == nil {
			n++
		} else if !errors.Is(err, ErrWritten) {
			return err
		} else if !c.live {
			return c.dir.fail("capture", f.Path, err)
		}
	}
	c.files = found[:n]
	return nil
}

// update completes a file that a pass has found. known is the earlier file at its path, or nil.
func (c *capture) update(ctx context.Context, f, known *File, take contentFunc) error {
	switch {
	case f.Kind == Hardlink:
	case known == nil || known.Kind != f.Kind:
		return c.read(ctx, f, nil, take)
	case known.Stamp.Matches(f.Stamp):
		*f = *known
	case c.spooled[f.Path] == nil && c.Hashes.confirms(f.Stamp, known):
		*f = *known
		f.Stamp = Stamp{}
	default:
		return c.read(ctx, f, known.Extents, take)
	}
	return nil
}

// checkSkipped returns an error if the pass has skipped an entry although skipping is not allowed.
func (c *capture) checkSkipped() error {
	skipped := c.skipped.List()
	if c.SkipUnsupported || len(skipped) == 0 {
		return nil
	}
	return fmt.Errorf("%w from %s: %s; remove or change it, and try again", ErrUnsupported, c.dir.path, skipped[0])
}

// read fills in the metadata and content of a file that the directory walk has found. It returns ErrWritten
// if the file is gone, or if it changes although no writer should be running.
func (c *capture) read(ctx context.Context, f *File, known []Extent, take contentFunc) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// All checks that decide whether a file's size and timestamps can be trusted to reveal later changes must
	// happen before the file is read.
	now := fileTime()
	start, storing := time.Now(), c.storing
	h, err := c.dir.openHandle(f.Path)
	if isGone(err) {
		return ErrWritten
	} else if err != nil {
		return c.dir.fail("open", f.Path, err)
	}
	defer h.close()
	if h.Kind != f.Kind || h.Size > maxSize {
		return ErrWritten
	}
	walked, idle := f.Stamp, age(h.Stamp, now)
	var content *Content
	var fd int
	if h.Kind == Regular {
		if fd, err = h.open(unix.O_RDONLY); err != nil {
			return c.dir.fail("open", f.Path, err)
		}
		content = &Content{Path: f.Path, Size: h.Size, Inode: h.Stamp.Inode, Known: known}
		content.source = os.NewFile(uintptr(fd), filepath.Join(c.dir.path, f.Path))
		defer content.source.Close()
	}
	complete := true
	if content == nil || !hasNoXattrs(fd) {
		if complete, err = h.readMetadata(); err != nil {
			return c.dir.fail("read", f.Path, err)
		}
	}
	if !complete {
		c.skip(f.Path, "has more extended attributes than can be copied: the limits are 512 KiB in all and 64 KiB of names")
	}
	*f = h.File
	// If not all of a file's extended attributes could be read, its version (stamp) is not recorded. Every
	// later snapshot then reads the file again and notices the missing attributes.
	trusted := c.reliable && idle > 0 && complete
	if content != nil {
		content.reading = new(reading)
		if trusted {
			content.reading.stamp = h.Stamp
		}
		c.Hashes.beginReading(content, fd, !c.live)
		// A file that is read only in part gets no stamp. So a capture without the cache, as for a move, compares all of it.
		trusted = trusted && content.previous == nil
		trusted = trusted && (hasNoWriter(fd) || c.live && idle > writes.DirectWriteTime && exposeWriters(fd))
		content.isTrusted = trusted
		if content.data, err = dataRanges(fd, f.Size); err != nil {
			return c.dir.fail("find the holes of", f.Path, err)
		}
		isReadAgain := c.live && c.spool != nil && !trusted && content.previous == nil
		isReadInPause := isReadAgain && !c.spool.canClone(content)
		if err := take(ctx, f, content); err != nil {
			return err
		}
		took := time.Since(start) - (c.storing - storing)
		if isReadAgain && c.Hashes == nil {
			c.rereading += took
		}
		if isReadInPause {
			c.recurring += took
		}
	}
	if !trusted {
		f.Stamp = Stamp{}
	}
	var st unix.Statx_t
	mayChange := c.live || c.File != "" && f.Path == Root
	if !mayChange && (statx(h.fd, "", &st) != nil || fileFromStatx(f.Path, &st).Stamp != walked) {
		return ErrWritten
	}
	return nil
}

func (c *capture) compareAndStore(ctx context.Context, f *File, content *Content) error {
	if err := content.compare(ctx, content.Known); err != nil {
		return err
	}
	return c.store(ctx, f, content)
}

func (c *capture) store(ctx context.Context, f *File, content *Content) error {
	start := time.Now()
	added, err := c.Store(ctx, content)
	c.storing += time.Since(start)
	if err != nil {
		return err
	}
	if missing := Subtract(content.Changed, Ranges(added)); len(missing) > 0 {
		return c.dir.fail("capture", f.Path, fmt.Errorf("%d bytes at %d were not stored", missing[0].Length, missing[0].Offset))
	}
	c.stored += fileCost
	c.storedFiles++
	for _, r := range content.Changed {
		c.stored += r.Length
	}
	f.Extents = Merge(content.Kept, added)
	content.reading.set(f.Extents)
	content.reading.entry = new(f.Entry)
	return nil
}
