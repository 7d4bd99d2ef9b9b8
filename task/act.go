package task

import (
	"context"
	"errors"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// result is the outcome of an action on a task.
type result struct {
	id        string
	do        action
	err       error
	cut       bool // the action was canceled, so err is meaningless
	wasStuck  bool // the action has already given up its place in the work queue
	container *Container
	seen      bool // container was inspected after the action
	writer    PlainWriter
	stopTook  time.Duration

	preStop *api.Assignment // the task, if its pre_stop hooks belong to the action
	hookErr error           // why a post_start or pre_stop hook has failed
}

// listing is the outcome of listing the cluster's containers.
type listing struct {
	clusterID  string
	containers []Container
	err        error
}

// syncing is the outcome of updating the engine's networks.
type syncing struct {
	inUse bool
	err   error
}

// begin starts an action. The caller has checked that its work queue has room.
func (l *loop) begin(e *entry, do action, now time.Time) {
	if st := l.situation(e).begun(do, now); st.status != nil {
		l.become(e, *st.status)
	}
	if do == start {
		e.group = groupEntry{}
		e.writers = writerCheck{}
	}
	ctx, cancel := context.WithCancel(l.ctx)
	e.busy, e.queued, e.cancel = do, nothing, cancel
	l.workQueues[do].free--
	r := result{id: e.id, do: do, container: e.container, seen: e.seen, preStop: l.beginHooks(e, do)}
	state, a, files := l.state, e.assignment, l.lostFiles(e, do)
	l.actions.Go(func() {
		defer cancel()
		wasStuck := l.releaseIfStuck(do)
		if files != nil {
			r.err = l.restoreFiles(ctx, files, r.id, r.container.ID)
		}
		if r.err == nil {
			l.act(ctx, &r, state, a)
		}
		r.wasStuck = wasStuck()
		r.cut = ctx.Err() != nil
		l.inbox.put(func(m *messages) { m.results = append(m.results, r) })
	})
}

// releaseIfStuck frees the place of an action in its work queue after stuckAfter. The result must be called once, when
// the action has ended.
func (w *Worker) releaseIfStuck(do action) (wasStuck func() bool) {
	if do == pull {
		return func() bool { return false }
	}
	timer := time.AfterFunc(stuckAfter, func() {
		w.inbox.put(func(m *messages) { m.stuck = append(m.stuck, do) })
	})
	return func() bool { return !timer.Stop() }
}

// act performs one action and inspects the container afterwards.
func (w *Worker) act(ctx context.Context, r *result, s *api.NodeState, a *api.Assignment) {
	x := w.cfg.Executor
	switch r.do {
	case pull:
		r.err = x.Pull(ctx, a, func(text string) {
			w.inbox.put(func(m *messages) { m.notes[r.id] = text })
		})
		return
	case create:
		id, warnings, err := x.Create(ctx, s, a)
		r.err = err
		if err == nil {
			r.container = &Container{ID: id, TaskID: r.id, Phase: Created, Warnings: warnings}
		}
		if r.err == nil && a.Task.DesiredState == swarm.TaskStateReady {
			r.writer, _ = w.findPlainWriter(ctx, a, id) // The check is repeated before the start.
		}
		return
	case checkWriters:
		r.writer, r.err = w.findPlainWriter(ctx, a, r.container.ID)
		return
	case start:
		r.err = w.startContainer(ctx, a, r.container.ID)
		if errors.Is(r.err, ErrHookStarted) {
			r.err = nil
		}
	case postStart:
		w.runPostStart(ctx, r, a)
	case stop:
		waitForBacklog(ctx, s, a, r.container)
		r.hookErr = w.runPreStop(ctx, r.preStop)
		began := time.Now()
		r.err = x.Stop(ctx, r.container.ID)
		r.stopTook = time.Since(began)
	case remove:
		r.err = x.Remove(ctx, r.container.ID)
	}
	c, err := x.Inspect(ctx, r.container.ID)
	switch {
	case err == nil:
		r.container, r.seen = c, true
		if needsLease(a) && w.cfg.Leases != nil {
			w.guard(ctx, r)
		}
	case errdefs.IsNotFound(err):
		// A missing container is not an error here. The function named next, which chooses a task's next
		// action, decides how to handle it.
		r.container, r.seen, r.err = nil, true, nil
	default:
		r.seen = false
		if r.err == nil {
			r.err = err
		}
	}
}

// finished applies the outcome of an action.
func (l *loop) finished(r result) {
	e := l.tasks[r.id]
	if !r.wasStuck {
		l.workQueues[r.do].free++
	}
	e.busy, e.cancel = nothing, nil
	l.markDirty(e)
	e.saw(r.container, r.seen && !e.again && l.listed)
	e.again = false
	e.hooks.finished(r)
	e.stopTook = max(e.stopTook, r.stopTook)
	if r.cut {
		return
	}
	if r.do == start && !transient(r.err) && l.offlineSince.IsZero() {
		e.resumes = false // if the task is not running after this start, the managers replace it
	}
	if r.err == nil {
		e.tries, e.retryAt = 0, time.Time{}
		e.pulled = e.pulled || r.do == pull
	}
	if r.do == create && errors.As(r.err, new(*mountcheck.HungError)) {
		l.explainWait(e, r.err)
	}
	switch {
	case transient(r.err):
		e.seen = false
		// The container may have been created, but its ID is unknown. Only listing the containers can find it.
		if r.do == create {
			l.listed = false
			l.list()
		}
		l.retryLater(e)
	case r.err != nil && (r.do == stop || r.do == remove || r.do == inspect || r.do == checkWriters):
		l.log.Warn("the engine did not "+r.do.String()+" a container",
			zap.String("task", e.id), zap.Int("tries", e.tries+1), zap.String("error", brief(r.err.Error())))
		l.retryLater(e)
	default:
		if e.assignment == nil {
			return
		}
		if (r.do == create || r.do == checkWriters) && l.checkedWriters(e, r) {
			return
		}
		if st := l.situation(e).done(r.do, r.err, time.Now()); st.status != nil {
			l.become(e, *st.status)
		}
	}
}

// explainWait shows in a task's status why its container cannot be created yet.
func (l *loop) explainWait(e *entry, why error) {
	text := brief(why.Error())
	if e.assignment == nil || api.Terminal(e.status.State) || e.status.Err == text {
		return
	}
	e.status.Message = "preparing: " + text
	e.status.Err = text
	e.status.Reason = nil
	l.report(e)
}

// transient reports whether an error is temporary and not caused by the task: the engine is unavailable, or
// the call was canceled or timed out.
func transient(err error) bool {
	return errdefs.IsUnavailable(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// connected records that the engine became available or unavailable. After an outage,
// everything known about containers must be checked again.
func (l *loop) connected(up bool) {
	if l.up && !up {
		l.outage.began(time.Now())
	}
	l.up, l.listed = up, false
	if !up {
		return
	}
	l.outage.ended(time.Now())
	l.fresh, l.networks.due = true, true
	for _, e := range l.tasks {
		e.retryAt, e.tries = time.Time{}, 0
		l.reinspect(e)
	}
	l.list()
}

// list requests a list of all containers. If a request is already in progress, a second one follows it,
// because the current request may miss the change that caused this call.
func (l *loop) list() {
	if l.listing {
		l.relist = true
		return
	}
	if !l.up || l.state == nil {
		return
	}
	l.listing, l.relist = true, false
	clusterID := l.state.ClusterID
	l.actions.Go(func() {
		cs, err := l.cfg.Executor.List(l.ctx, clusterID)
		l.inbox.put(func(m *messages) {
			m.lists = append(m.lists, listing{clusterID: clusterID, containers: cs, err: err})
		})
	})
}

// listedAll compares the containers that the engine has listed with the containers that the worker knows.
func (l *loop) listedAll(ls listing) {
	l.listing = false
	switch {
	case l.relist || ls.clusterID != l.state.ClusterID:
		l.list()
		return
	case ls.err != nil:
		l.log.Warn("cannot list the engine's containers", zap.Error(ls.err))
		l.resyncAt = time.Now().Add(retryMin)
		return
	}
	found := make(map[string]bool, len(ls.containers))
	for i := range ls.containers {
		c := &ls.containers[i]
		found[c.TaskID] = true
		l.match(l.entry(c.TaskID), c)
	}
	for id, e := range l.tasks {
		if !found[id] && (e.container != nil || !l.listed) {
			// Inspect the container that is missing from the list. Only an inspection can tell whether the
			// container was removed or was created while the list was being made.
			l.reinspect(e)
		}
	}
	l.listed, l.fresh = true, false
	l.markAllDirty()
}

// match compares a listed container with the known state of its task.
func (l *loop) match(e *entry, c *Container) {
	switch {
	case e.busy != nothing:
		e.again = true
	case api.Terminal(e.status.State) && c.Phase != Running && !c.HookRuns:
		// The task has exited, so its container is not inspected. A node may keep hundreds of such containers
		// for their logs.
		e.saw(c, true)
	case l.fresh || e.container == nil || e.container.ID != c.ID || e.container.Phase != c.Phase || e.container.Health != c.Health,
		e.container.HookRuns != c.HookRuns:
		e.saw(c, false)
	}
}
