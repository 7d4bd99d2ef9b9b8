package volume

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

const (
	// writeCheckInterval is the time between two looks at the data of an overdue container that has not written yet.
	writeCheckInterval = 10 * time.Second
	// writeCheckTimeout limits one look. Data that is too large for it counts as written, because waiting destroys nothing.
	writeCheckTimeout = 5 * time.Second
	// startLag allows for engines that record the start of a container only after its process has begun.
	startLag = 500 * time.Millisecond
)

// writeWatcher is an executor that sets task.Container.HasWritten. It reads the times of the files, so the result is the
// same after a restart of the daemon. Containers that become ready in time cost nothing.
type writeWatcher struct {
	task.Executor
	engine Engine

	mu   sync.Mutex
	hint func(taskID string)
	// known has the containers that need no look now, by their IDs, and says whether they have written.
	known map[string]bool
}

func watchWrites(inner task.Executor, engine Engine) *writeWatcher {
	return &writeWatcher{Executor: inner, engine: engine, hint: func(string) {}, known: map[string]bool{}}
}

// Watch implements task.Executor.
func (w *writeWatcher) Watch(ctx context.Context, up func(), hint func(taskID string)) error {
	w.mu.Lock()
	w.hint = hint
	w.mu.Unlock()
	return w.Executor.Watch(ctx, up, hint)
}

// Inspect implements task.Executor.
func (w *writeWatcher) Inspect(ctx context.Context, containerID string) (*task.Container, error) {
	c, err := w.Executor.Inspect(ctx, containerID)
	if err != nil || len(c.Writes) == 0 {
		return c, err
	}
	if !c.IsOverdue() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if c.Phase != task.Running {
			delete(w.known, c.ID)
		} else if c.Health != task.Starting {
			w.known[c.ID] = false // The container has been ready, so a later failure is not part of its start.
		}
		return c, nil
	}
	overdue := *c
	overdue.HasWritten = w.hasWritten(ctx, c)
	return &overdue, nil
}

// Remove implements task.Executor.
func (w *writeWatcher) Remove(ctx context.Context, containerID string) error {
	w.forget(containerID)
	return w.Executor.Remove(ctx, containerID)
}

func (w *writeWatcher) forget(containerID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.known, containerID)
}

func (w *writeWatcher) hasWritten(ctx context.Context, c *task.Container) bool {
	w.mu.Lock()
	hasWritten, isKnown := w.known[c.ID]
	hint := w.hint
	w.mu.Unlock()
	if isKnown {
		return hasWritten
	}
	limited, cancel := context.WithTimeout(ctx, writeCheckTimeout)
	defer cancel()
	found := make(chan bool, 1)
	go func() { found <- w.findWrite(limited, c) }() // A hung mount must not block the task's worker.
	select {
	case hasWritten = <-found:
	case <-limited.Done():
		hasWritten = true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known[c.ID] = hasWritten
	if !hasWritten && c.Health == task.Unhealthy { // The task is stopped only later, and may write until then.
		time.AfterFunc(writeCheckInterval, func() {
			w.forget(c.ID)
			hint(c.TaskID)
		})
	}
	return hasWritten
}

func (w *writeWatcher) findWrite(ctx context.Context, c *task.Container) bool {
	since := c.StartedAt.Add(-startLag)
	return slices.ContainsFunc(c.Writes, func(source string) bool {
		if filepath.IsAbs(source) {
			return api.MayHoldData(source) && !api.PathContains("/dev", source) && hasChangedSince(ctx, source, since)
		}
		found, err := w.engine.Volume(ctx, source)
		return err == nil && hasChangedSince(ctx, found.Dir, since)
	})
}

// hasChangedSince reports whether a file or directory in a tree was modified after a time, or ctx has ended before that
// is known. It skips what it cannot read.
func hasChangedSince(ctx context.Context, root string, since time.Time) (changed bool) {
	if target, err := filepath.EvalSymlinks(root); err == nil {
		root = target
	}
	_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
		info, err := os.Lstat(path)
		changed = ctx.Err() != nil || err == nil && info.ModTime().After(since)
		if changed {
			return fs.SkipAll
		}
		return nil
	})
	return changed
}
