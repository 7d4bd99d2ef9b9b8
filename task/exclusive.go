package task

import (
	"context"
	"errors"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/task/lease"
)

// The container of an exclusive task runs only while this node holds the task's lease. Package lease renews
// the lease and stops the container if the lease expires. The worker does not start the container without the
// lease, and reports this error as the reason why the task was stopped.

const errLapsed = "exclusive: stopped because its node could not renew the lease with the managers"

func exclusive(a *api.Assignment) bool {
	return a != nil && a.Revision != nil && api.Exclusive(&a.Revision.Spec)
}

// mayStart reports whether the task's lease allows its container to start. It is always true for tasks that
// are not exclusive.
func (s situation) mayStart() bool {
	return !s.exclusive || s.lease == lease.Granted || s.lease == lease.Guarded
}

// withoutLease returns the next step for an exclusive task whose lease has expired or that is running without
// a lease.
func (s situation) withoutLease(now time.Time) (_ step, ok bool) {
	switch {
	case !s.exclusive || s.lease == lease.Guarded:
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
	case !exclusive(a):
	case api.Terminal(e.status.State):
		l.cfg.Leases.Release(e.id)
	case a.Task.Leased:
		l.cfg.Leases.Keep(e.id, api.LeaseTermsOf(&a.Revision.Spec))
	}
}

// startContainer starts a task's container. The container of an exclusive task is started only after it has
// been registered with the lease watchdog.
func (w *Worker) startContainer(ctx context.Context, a *api.Assignment, containerID string) error {
	if exclusive(a) {
		if err := w.cfg.Leases.Admit(a.Task.ID, containerID); err != nil {
			return err
		}
	}
	return w.cfg.Executor.Start(ctx, containerID)
}

// engineLag is how long an engine may take to notice that a container has exited.
const engineLag = time.Second

var errUnguarded = errors.New(
	"exclusive: shoal cannot see the container's processes, and could not end them without the engine: run the daemon on the engine's host, in its PID namespace",
)

// guard registers the main process of an exclusive task with the lease watchdog. If the watchdog would be
// unable to kill that process, guard stops the container.
func (w *Worker) guard(ctx context.Context, r *result) {
	c, x := r.container, w.cfg.Executor
	if c.Phase != Running || w.cfg.Leases.Started(r.id, c.PID, c.StopSignal) || !notify.Sleep(ctx, engineLag) {
		return
	}
	r.seen = false
	if now, err := x.Inspect(ctx, c.ID); err != nil || now.Phase != Running {
		return
	}
	if x.Stop(ctx, c.ID) == nil { // if stopping fails, the next inspection of the container tries again
		r.err = errUnguarded
	}
}
