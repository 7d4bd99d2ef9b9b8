package backup

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/target"
)

// A repository lock is an empty object, so that it fits on a full disk. The lock is written once, and other
// processes break the lock by removing the object. The lock holder checks that the object still exists at the
// critical step, so data safety never depends on clocks or timeouts. Timeouts only decide which process gives
// way.
const (
	useLock = "use-" // prefix of the lock that a backup or restore holds; taking this lock breaks the locks of Prune
	// prefix of the lock that Prune holds; Prune gives way to a backup or restore lock unless that lock is stale
	pruneLock = "prune-"

	// name suffix of the heartbeat object that is rewritten periodically while a backup or restore holds its lock
	heartbeatSuffix = ".alive"
	heartbeatPeriod = time.Minute
	staleAfter      = 10 * time.Minute
	releaseTimeout  = 10 * time.Second
)

type lock struct {
	store folder
	name  string
	stop  func() // stops the heartbeats
}

// lock takes a lock of the given kind and breaks any other locks that Prune holds. The caller must release the lock.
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

// checkRemoval returns an error if the backup target refuses to remove objects. Prune must not take its lock
// on such a target, because a lock that cannot be removed would make all later backups fail.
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
				// if a heartbeat cannot be written, the worst outcome is that the later lock check fails
				_ = l.store.Put(ctx, path.Join(lockFolder, l.name+heartbeatSuffix), nil)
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

// exclude returns ErrBusy if a backup or restore is running. Otherwise it removes the stale locks.
func (l *lock) exclude(ctx context.Context) error {
	objects, err := l.store.List(ctx, lockFolder)
	if err != nil {
		return err
	}
	// The age of each lock is measured against the timestamp of this newly written lock, so that only the
	// backup target's clock matters.
	own := slices.IndexFunc(objects, func(o target.Object) bool { return o.Name == l.name })
	if own < 0 {
		return l.lost()
	}
	var stale []string
	for _, o := range objects {
		isStale := objects[own].Modified.Sub(o.Modified) > staleAfter
		if !isStale && strings.HasPrefix(o.Name, useLock) {
			return fmt.Errorf("%w: a backup or restore of %s is running, or was interrupted in the last %.0f minutes; "+
				"a later run removes unused data", ErrBusy, l.store.name, staleAfter.Minutes())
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

// release removes the lock, even if ctx is already canceled. If the removal fails, the lock eventually becomes stale.
func (l *lock) release(ctx context.Context) {
	l.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	name := path.Join(lockFolder, l.name)
	_ = l.store.deleteAll(ctx, []string{name, name + heartbeatSuffix})
}
