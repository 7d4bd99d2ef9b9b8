package backup

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/task/volume/target"
)

// A lock is an empty object, which fits on a full disk. It is written once, and others break it by
// removing it. Its holder checks that it still exists at the decisive step, so no data depends on
// clocks or timeouts: those decide only who yields.
const (
	useLock   = "use-"   // of a backup or restore, which breaks the locks of Prune
	pruneLock = "prune-" // Prune yields to a use lock, unless that is stale

	heartbeatSuffix = ".alive" // of an object that is rewritten while a use lock is held
	heartbeatPeriod = time.Minute
	staleAfter      = 10 * time.Minute
	releaseTimeout  = 10 * time.Second
)

type lock struct {
	store folder
	name  string
	stop  func() // ends the heartbeats
}

// lock takes a lock of a kind, and breaks those of Prune. The caller releases it.
func (r *Repository) lock(ctx context.Context, kind string) (*lock, error) {
	l := &lock{store: r.store, name: kind + randomName(nameSize), stop: func() {}}
	err := r.putMark(ctx, path.Join(lockFolder, l.name))
	if err == nil {
		err = l.breakPruneLocks(ctx)
	}
	if err != nil {
		l.release(ctx)
		return nil, err
	}
	if kind == useLock {
		l.startHeartbeats(ctx)
	}
	return l, nil
}

// checkRemoval returns an error if the target refuses to remove objects. Prune must not take its lock
// there: a lock that cannot be broken would make all later backups fail.
func (r *Repository) checkRemoval(ctx context.Context) error {
	name := path.Join(lockFolder, "probe")
	if err := r.putMark(ctx, name); err != nil {
		return err
	}
	if err := r.store.Delete(ctx, name); err != nil {
		return fmt.Errorf("the target does not allow removals: %w", err)
	}
	return nil
}

func (l *lock) startHeartbeats(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(heartbeatPeriod); ; {
			select {
			case <-tick:
				_ = l.store.Put(ctx, path.Join(lockFolder, l.name+heartbeatSuffix), nil) // at worst, check fails
			case <-ctx.Done():
				return
			}
		}
	})
	l.stop = func() { cancel(); wg.Wait() }
}

func (l *lock) breakPruneLocks(ctx context.Context) error {
	objects, err := l.store.List(ctx, lockFolder)
	for _, o := range objects {
		if err == nil && o.Name != l.name && strings.HasPrefix(o.Name, pruneLock) {
			err = l.store.Delete(ctx, path.Join(lockFolder, o.Name))
		}
	}
	return err
}

// exclude returns ErrBusy if a backup or restore is running, and otherwise breaks the stale locks.
func (l *lock) exclude(ctx context.Context) error {
	objects, err := l.store.List(ctx, lockFolder)
	if err != nil {
		return err
	}
	// Ages are measured against this new lock, so that only the target's clock counts.
	own := slices.IndexFunc(objects, func(o target.Object) bool { return o.Name == l.name })
	if own < 0 {
		return l.lost()
	}
	var stale []string
	for _, o := range objects {
		isStale := objects[own].Modified.Sub(o.Modified) > staleAfter
		if !isStale && strings.HasPrefix(o.Name, useLock) {
			return fmt.Errorf("%w: a backup or restore of %s runs, or was interrupted in the last %.0f minutes; a later run removes unused data", ErrBusy, l.store.name, staleAfter.Minutes())
		}
		if isStale && (strings.HasPrefix(o.Name, useLock) || isTemporary(o)) {
			stale = append(stale, path.Join(lockFolder, o.Name))
		}
	}
	return l.store.deleteAll(ctx, stale)
}

func (l *lock) lost() error {
	return fmt.Errorf("%w: another run has taken the lock of %s; try again", ErrBusy, l.store.name)
}

// check returns an error unless the lock has been held without interruption.
func (l *lock) check(ctx context.Context) error {
	objects, err := l.store.List(ctx, lockFolder)
	if err == nil && !slices.ContainsFunc(objects, func(o target.Object) bool { return o.Name == l.name }) {
		return l.lost()
	}
	return err
}

// release removes the lock, also if ctx has ended. If that fails, the lock goes stale.
func (l *lock) release(ctx context.Context) {
	l.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	name := path.Join(lockFolder, l.name)
	_ = l.store.deleteAll(ctx, []string{name, name + heartbeatSuffix})
}
