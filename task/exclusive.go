package task

import (
	"context"
	"errors"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task/lease"
)

// The container of an exclusive task runs only while this node has its lease. Package lease
// renews that, and ends the container if it runs out; the worker starts nothing without it, and
// says why the task has ended.

const errLapsed = "exclusive: stopped because its node could not renew the lease with the managers"

func exclusive(a *api.Assignment) bool {
	return a != nil && a.Revision != nil && api.Exclusive(&a.Revision.Spec)
}

// mayStart reports whether a lease is no reason not to start the container.
func (s situation) mayStart() bool {
	return !s.exclusive || s.lease == lease.Granted || s.lease == lease.Guarded
}

// withoutLease returns the step for an exclusive task that has lost its lease, or runs without one.
func (s situation) withoutLease(now time.Time) (_ step, ok bool) {
	switch {
	case !s.exclusive || s.lease == lease.Guarded:
		return step{}, false
	case s.lease == lease.Lapsed && s.running():
		return step{}, true // the watchdog has sent the stop signal; a second one may mean "at once"
	case s.lease == lease.Lapsed:
		// SHUTDOWN tells the managers that the task has not failed.
		return s.become(swarm.TaskStateShutdown, "shutdown", errLapsed, now), true
	case s.running():
		return step{do: stop}, true // the watchdog does not know it
	}
	return step{}, false
}

// followLease keeps the lease of a task for as long as the managers give it, and the task lasts.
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

// startContainer starts a task's container, that of an exclusive one only under the watchdog.
func (w *Worker) startContainer(ctx context.Context, a *api.Assignment, containerID string) error {
	if exclusive(a) {
		if err := w.cfg.Leases.Admit(a.Task.ID, containerID); err != nil {
			return err
		}
	}
	return w.cfg.Executor.Start(ctx, containerID)
}

// engineLag is how long an engine may take to notice that a container has ended.
const engineLag = time.Second

var errUnguarded = errors.New("exclusive: shoal cannot see the container's processes, and could not end them without the engine: run the daemon on the engine's host, in its PID namespace")

// guard tells the watchdog of the process of an exclusive task. If the watchdog could not end it,
// guard stops the container.
func (w *Worker) guard(ctx context.Context, r *result) {
	c, x := r.container, w.cfg.Executor
	if c.Phase != Running || w.cfg.Leases.Started(r.id, c.PID, c.StopSignal) || !notify.Sleep(ctx, engineLag) {
		return
	}
	r.seen = false
	if now, err := x.Inspect(ctx, c.ID); err != nil || now.Phase != Running {
		return
	}
	if x.Stop(ctx, c.ID) == nil { // otherwise the next inspection leads here again
		r.err = errUnguarded
	}
}
