package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/lease"
)

// The executor runs a task's pre_start hooks as the first steps of Start. The worker runs its post_start and pre_stop
// hooks. It takes them from the revision, and not from labels of the container, which an image could have set.

// ErrHookStarted is the result of Executor.Start if it has started a pre_start hook instead of the task's container.
// The worker calls Start again when the hook has exited.
var ErrHookStarted = errors.New("a pre_start hook is running")

// runningHooks begins the message of a task that waits for its hooks.
const runningHooks = "starting: running the "

// minPreStopTime is the time for the pre_stop hooks of a service with a very short grace period.
const minPreStopTime = 2 * time.Second

// hookState is what this daemon process knows about the hooks since the last start of a task's container.
type hookState struct {
	started     bool // this daemon process has started the container
	postStarted bool // the post_start hooks have run
	preStopped  bool // the pre_stop hooks have run
	// postStartError and preStopError say why a hook has failed.
	postStartError, preStopError string
}

func hasHooks(a *api.Assignment, stage api.LifecycleStage) bool {
	return a != nil && a.Revision != nil && a.Revision.Spec.Labels[stage.Label()] != ""
}

// postStartDue reports whether the post_start hooks have yet to run. A new daemon process runs them again for a task that
// is still starting, because it cannot know their result.
func (e *entry) postStartDue() bool {
	isNew := e.hooks.started || api.Before(e.status.State, swarm.TaskStateRunning)
	return isNew && !e.hooks.postStarted && hasHooks(e.assignment, api.PostStart)
}

// beginHooks records that an action begins. It returns the assignment whose pre_stop hooks belong to the action, or nil.
func (l *loop) beginHooks(e *entry, do action) *api.Assignment {
	if do == start {
		e.hooks = hookState{started: true}
	}
	a := cmp.Or(e.assignment, e.unassigned)
	if do != stop || e.hooks.preStopped || e.container.Phase != Running || !hasHooks(a, api.PreStop) {
		return nil
	}
	if needsLease(a) && l.situation(e).lease != lease.Guarded {
		return nil // Nothing may delay the stop of a task that has no lease.
	}
	e.hooks.preStopped = true
	return a
}

// finished records the results of the hooks of an action.
func (h *hookState) finished(r result) {
	switch {
	case r.do == postStart && !r.cut && !transient(r.hookErr):
		h.postStarted = true
		// If the container has exited, that has ended the hook, and the container's own result counts.
		if r.hookErr != nil && r.container != nil && r.container.Phase == Running {
			h.postStartError = r.hookErr.Error()
		}
	case r.do == stop && r.hookErr != nil:
		h.preStopError = r.hookErr.Error()
	}
}

// runHooks runs the hooks of a stage in order, until one fails.
func (w *Worker) runHooks(ctx context.Context, a *api.Assignment, stage api.LifecycleStage) error {
	for i, hook := range stage.Hooks(a.Revision.Spec.Labels) {
		if err := w.cfg.RunHook(ctx, a, hook); err != nil {
			return fmt.Errorf("%s: %w", stage.HookName(i), cmp.Or(context.Cause(ctx), err))
		}
	}
	return nil
}

func (w *Worker) runPostStart(ctx context.Context, r *result, a *api.Assignment) {
	r.hookErr = w.runHooks(ctx, a, api.PostStart)
	switch {
	case transient(r.hookErr):
		r.err = r.hookErr
	case r.hookErr != nil:
		notify.Sleep(ctx, engineLag) // The next inspection must show whether the container has exited first.
	}
}

// runPreStop gives the pre_stop hooks as much time as the container gets afterwards. a is nil if no hooks are to run.
func (w *Worker) runPreStop(ctx context.Context, a *api.Assignment) error {
	if a == nil {
		return nil
	}
	limit := api.DefaultStopGrace
	if grace := a.Revision.Spec.TaskTemplate.ContainerSpec.StopGracePeriod; grace != nil {
		limit = max(*grace, minPreStopTime)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not finished after %s (stop_grace_period)", limit))
	defer cancel()
	return w.runHooks(ctx, a, api.PreStop)
}

// awaitHooks returns the step that says in a starting task's message which hooks it waits for, and after that, then.
func (s situation) awaitHooks(stage api.LifecycleStage, then step, now time.Time) step {
	if !api.Before(s.status.State, swarm.TaskStateRunning) {
		return then
	}
	if s.status.State == swarm.TaskStateStarting {
		now = s.status.Timestamp
	}
	st := s.become(swarm.TaskStateStarting, runningHooks+string(stage)+" hooks", "", now)
	st.status.AwaitsHooks = true
	if s.status.AwaitsHooks && st.status.Message == s.status.Message {
		return then
	}
	return st
}
