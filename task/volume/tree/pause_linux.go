package tree

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the passes of a capture that write to the spool instead of storing data. They run at the speed of the
// local disk, so few changes are left for the pause even if storing is slower than the writers.

// slowSpoolPass is how long a live pass into the spool may take without being followed by another one. After a shorter
// pass, the pause takes its time to compare the files, and not to copy the changes.
const slowSpoolPass = 3 * time.Second

// slowCachedPass replaces slowSpoolPass if the kernel reports changes. The pause then reads only what was written during the
// last pass, so each shorter pass also shortens the pause.
const slowCachedPass = 20 * time.Millisecond

// repeatPass makes live passes until a pass is short, or is not much shorter than the pass before.
func (c *capture) repeatPass(ctx context.Context, take contentFunc) error {
	slow := slowSpoolPass
	if c.readsOnlyChanges() {
		slow = slowCachedPass
	}
	for before := time.Duration(math.MaxInt64); ; {
		start := time.Now()
		if err := c.pass(ctx, take); err != nil {
			return err
		}
		took := time.Since(start)
		if c.tracked != nil {
			took -= c.rereading
		}
		if took <= slow || took > before/2 {
			return nil
		}
		before = took
	}
}

// fastestWay returns how the next live pass should take the changes. The spool does not help against many small files that are
// stored faster than they are found, and needs memory for each of them.
func (c *capture) fastestWay() contentFunc {
	hasSmallFiles := c.storedFiles*fileCost > c.stored/2
	if c.tracked != nil && len(c.spooled) == 0 && hasSmallFiles && c.storing < c.took/2 {
		return c.compareAndStore
	}
	return c.toSpool
}

// preparePause fails if the pause cannot be short enough. It also catches up with what was written while other captures were busy.
func (c *capture) preparePause(ctx context.Context) error {
	if err := c.passUntilPauseFits(ctx); err != nil || c.Gather == nil {
		return err
	}
	start := time.Now()
	if err := c.Gather(ctx); err != nil || time.Since(start) <= slowCachedPass {
		return err
	}
	return c.repeatPass(ctx, c.toSpool)
}

// maxExtraPasses limits the passes that wait for the end of a burst of changes.
const maxExtraPasses = 8

func (c *capture) passUntilPauseFits(ctx context.Context) error {
	for passes := 0; c.CheckPause != nil; passes++ {
		err := c.CheckPause(ctx, c.recurring+c.backlog())
		// Further passes only shorten the backlog. But one slow pass says little: it may have filled the caches.
		if err == nil || passes == maxExtraPasses || passes > 0 && c.CheckPause(ctx, c.recurring) != nil {
			return err
		}
		if err := c.pass(ctx, c.fastestWay()); err != nil {
			return err
		}
	}
	return nil
}

// backlog estimates from the last pass how long it takes to read the changes that the kernel has reported since.
func (c *capture) backlog() time.Duration {
	if c.tracked == nil {
		return 0
	}
	share := min(float64(c.tracked.events.Pending())/float64(max(c.tracked.taken, 1)), 1)
	return time.Duration(share * float64(c.took-c.storing-max(c.recurring, c.rereading)))
}

// finish runs the final pass while the writers are paused, and stores the spooled changes after they have resumed.
func (c *capture) finish(ctx context.Context) (Snapshot, error) {
	resume, err := c.Pause(ctx)
	if err != nil {
		return Snapshot{}, fmt.Errorf("pause the writers of %s: %w", c.dir.path, err)
	}
	start := time.Now()
	c.live = false
	err = c.pass(ctx, c.toSpool)
	if resumeErr := resume(); resumeErr != nil {
		err = errors.Join(fmt.Errorf("the containers that write to %s did not stay paused: %w", c.dir.path, resumeErr), err)
	}
	if err != nil {
		return Snapshot{}, err
	}
	pause := time.Since(start)
	c.collect()
	s := c.captured(c.files, pause)
	return s, c.storeSpooled(ctx)
}

// toSpool keeps the content of a file in the spool. Until it is stored, the file keeps the extents that it had.
func (c *capture) toSpool(ctx context.Context, f *File, content *Content) error {
	earlier := c.spooled[f.Path]
	c.spooled[f.Path] = content
	f.Extents = content.Known
	if c.live && !content.isTrusted && c.spool.canClone(content) {
		// The pause has to clone the file anyway, and cloning must first write the dirty pages.
		_ = unix.SyncFileRange(int(content.source.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) // An error only makes the pause longer.
		delete(c.spooled, f.Path)
		return nil
	}
	if c.spool.clone(content) {
		return nil
	}
	candidates := content.Known
	var blocks []block
	var unwritten []Range
	if earlier != nil && earlier.isCompared {
		blocks = earlier.blocks
		if content.previous == earlier.reading {
			unwritten = content.unwritten
		}
		// Extents that have changed before are not compared again, so that each byte is read only once.
		if len(candidates) > 0 {
			candidates = earlier.Kept
		}
	}
	if err := content.compare(ctx, candidates); err != nil {
		return err
	}
	return c.dir.fail("capture", f.Path, c.spool.copy(ctx, content, blocks, unwritten))
}

func (c *capture) storeSpooled(ctx context.Context) error {
	for i := range c.files {
		f := &c.files[i]
		content := c.spooled[f.Path]
		if content == nil || f.Kind != Regular {
			continue
		}
		delete(c.spooled, f.Path)
		store := c.compareAndStore
		if content.isCompared {
			store = c.store
		}
		if err := store(ctx, f, content); err != nil {
			return err
		}
	}
	return nil
}
