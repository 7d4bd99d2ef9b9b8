package task

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/lease"
)

// The container of a fenced task (api.NeedsLease) runs only while this node holds the task's lease. Package lease renews
// the lease and stops the container if the lease expires. The worker does not start the container without the
// lease, and reports this error as the reason why the task was stopped.

const errLapsed = "exclusive: stopped because its node could not renew the lease with the managers"

func needsLease(a *api.Assignment) bool {
	return a != nil && a.Revision != nil && api.NeedsLease(&a.Revision.Spec)
}

// mayStart reports whether the task's lease allows its container to start. It is always true for tasks that
// need no lease.
func (s situation) mayStart() bool {
	return !s.needsLease || s.lease == lease.Granted || s.lease == lease.Guarded
}

// withoutLease returns the next step for a fenced task whose lease has expired or that is running without
// a lease.
func (s situation) withoutLease(now time.Time) (_ step, ok bool) {
	switch {
	case !s.needsLease || s.lease == lease.Guarded:
		return step{}, false
	case s.lease == lease.Lapsed && s.running():
		// Do nothing, because the lease watchdog has already sent the stop signal to the container. Some
		// programs treat a second signal as "exit immediately".
		return step{}, true
	case s.lease == lease.Lapsed:
		// The SHUTDOWN state tells the managers that the task has not failed.
		return s.become(swarm.TaskStateShutdown, "shutdown", errLapsed, now).because(&api.Reason{Code: api.ReasonLeaseLost}), true
	case s.running():
		return step{do: stop}, true // the watchdog does not know this container, so the worker must stop it
	}
	return step{}, false
}

// followLease keeps renewing the lease of a task for as long as the managers grant the lease and the task has
// not exited.
func (l *loop) followLease(e *entry) {
	switch a := e.assignment; {
	case l.cfg.Leases == nil:
	case a == nil:
		l.cfg.Leases.Drop(e.id)
	case !needsLease(a):
	case api.Terminal(e.status.State):
		l.cfg.Leases.Release(e.id)
	case a.Task.Leased:
		l.cfg.Leases.Keep(e.id, api.LeaseTermsOf(&a.Revision.Spec))
	}
}

// startContainer starts a task's container, or its next pre_start hook. If the task needs a lease, that container is
// first registered with the lease watchdog.
func (w *Worker) startContainer(ctx context.Context, a *api.Assignment, containerID string) error {
	if !needsLease(a) {
		return w.cfg.Executor.Start(ctx, containerID)
	}
	nextID := containerID
	if hasHooks(a, api.PreStart) {
		c, err := w.cfg.Executor.Inspect(ctx, containerID)
		if err != nil {
			return err
		}
		if c.HookRuns {
			return ErrHookStarted
		}
		nextID = c.current().ID
	}
	if err := w.cfg.Leases.Admit(a.Task.ID, nextID); err != nil {
		return err
	}
	return w.cfg.Executor.Start(ctx, containerID)
}

// current returns the only one of a task's containers that may run now.
func (c *Container) current() *Container { return cmp.Or(c.Hook, c) }

// engineLag is how long an engine may take to notice that a container has exited.
const engineLag = time.Second

var errUnguarded = errors.New(
	"exclusive: shoal cannot see the container's processes, and could not end them without the engine: run the daemon on the engine's host, in its PID namespace",
)

// guard registers the main process of a fenced task with the lease watchdog. If the watchdog would be
// unable to kill that process, guard stops the container.
func (w *Worker) guard(ctx context.Context, r *result) {
	c, x := r.container.current(), w.cfg.Executor
	if c.Phase != Running || w.cfg.Leases.Started(r.id, c.PID, c.StopSignal) || !notify.Sleep(ctx, engineLag) {
		return
	}
	r.seen = false
	if now, err := x.Inspect(ctx, r.container.ID); err != nil || now.current().Phase != Running {
		return
	}
	if x.Stop(ctx, r.container.ID) == nil { // if stopping fails, the next inspection of the container tries again
		r.err = errUnguarded
	}
}
