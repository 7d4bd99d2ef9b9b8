package docker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
)

// The engine locks a container during a copy. Until the copy ends, the engine cannot inspect or stop the container, run its
// health check, or notice its exit. This file keeps the lock from harming the task.

// copyCheckInterval is how long a copy may delay the stop or the replacement of its task.
const copyCheckInterval = 5 * time.Second

// longCopy is the shortest copy that explains the timeout of a health check. Frequent short copies must not hide a hung task.
const longCopy = time.Second

var errCopyInterrupted = errors.New("the copy was canceled: the task is stopping")

// copyLocks tracks the copies of each container, by container ID.
type copyLocks struct {
	conn     *Connection
	stopping sync.Map

	mu sync.Mutex
	of map[string]copyLock
}

type copyLock struct {
	copies    int
	longEnded time.Time                 // longEnded is when the last long copy ended.
	before    container.InspectResponse // before is the container's state when the last copy began.
}

func (l *copyLocks) begin(in container.InspectResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[string]copyLock{}
	}
	lock := l.of[in.ID]
	lock.copies++
	lock.before = in
	l.of[in.ID] = lock
}

func (l *copyLocks) end(id string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lock, ok := l.of[id]
	if !ok { // The container was removed.
		return
	}
	lock.copies--
	if took >= longCopy {
		lock.longEnded = time.Now()
	}
	l.of[id] = lock
}

func (l *copyLocks) get(id string) copyLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.of[id]
}

func (l *copyLocks) forget(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.of, id)
}

// interrupt cancels the container's copies at their next check, until done is called.
func (l *copyLocks) interrupt(id string) (done func()) {
	l.stopping.Store(id, true)
	return func() { l.stopping.Delete(id) }
}

// blockedLastCheck reports whether the last health check timed out during a copy.
func (l copyLock) blockedLastCheck(log []*container.HealthcheckResult) bool {
	if len(log) == 0 || log[len(log)-1] == nil {
		return false
	}
	last := log[len(log)-1]
	return last.ExitCode == -1 && (l.copies > 0 || last.Start.Before(l.longEnded))
}

// BeginCopy returns the context for CopyFrom or CopyTo, which is canceled if the task must stop or its process exits. The
// caller must call cancel at the end of the copy.
func (t *RunningTask) BeginCopy(parent context.Context) (ctx context.Context, cancel context.CancelCauseFunc) {
	ctx, cancel = context.WithCancelCause(parent)
	locks, id, pid := t.tools.copies, t.container.ID, t.container.State.Pid
	isVisible := inContainer(pid, id)
	began := time.Now()
	locks.begin(t.container)
	go func() {
		defer func() { locks.end(id, time.Since(began)) }()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(copyCheckInterval):
			}
			if _, isStopping := locks.stopping.Load(id); isStopping || isVisible && !inContainer(pid, id) {
				cancel(errCopyInterrupted)
			}
		}
	}()
	return ctx, cancel
}

// inspectDuringCopy inspects a container without waiting for a copy. It returns the state from before the copy if the
// engine's list, which needs no lock, confirms that state.
func (l *copyLocks) inspectDuringCopy(ctx context.Context, c *client.Client, id string) (container.InspectResponse, error) {
	if lock := l.get(id); lock.copies > 0 {
		was := observed(&lock.before)
		listed, _ := l.conn.find(ctx, labelTaskID+"="+was.TaskID) // The inspection below reports a failed engine.
		for _, now := range listed {
			if now.ID == id && now.State == lock.before.State.Status && listedHealth(now.Status) == was.Health {
				return lock.before, nil
			}
		}
	}
	return c.ContainerInspect(ctx, id)
}
