package task

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// resyncEvery is the interval between full resyncs with the engine, which limits how long a missed event can
// go unnoticed. No events are missed while the engine is connected, so the resync is only a safeguard and
// should cost almost nothing.
const resyncEvery = time.Minute

// retryMin and retryMax are the shortest and longest backoff after a failed engine operation.
const (
	retryMin = time.Second
	retryMax = 30 * time.Second
)

// loop is the worker's event loop, the only goroutine that accesses the task entries. The loop only makes
// decisions. Slow operations run in other goroutines, which put their results in the inbox.
type loop struct {
	*Worker
	ctx          context.Context
	tasks        map[string]*entry
	dirty        map[*entry]struct{} // tasks to reconcile in this iteration
	retries      map[*entry]struct{}
	waits        map[*entry]time.Time // when to reconcile tasks that wait for a point in time
	blocked      map[*entry]struct{}  // tasks that wait for another task to stop writing to their volume
	offlineSince time.Time            // when this node lost its connection to the managers; zero while it is connected
	sidecars     []*entry             // the tasks that run beside another task
	workQueues   map[action]*workQueue
	actions      sync.WaitGroup

	state     *api.NodeState
	confirmed bool           // the state field came from the managers, not from disk
	stale     bool           // the managers have sent no state since the connection to them was lost
	kept      *api.NodeState // the saved state passed to Worker.Resume; nil once the managers have sent a state

	up       bool // the engine is connected
	outage   outage
	listed   bool // the tasks map includes every container that the engine had when it was connected
	listing  bool
	relist   bool
	fresh    bool // the next container list is the first since the engine was connected
	resyncAt time.Time

	networks networks
}

func newLoop(ctx context.Context, w *Worker) *loop {
	return &loop{
		Worker: w, ctx: ctx,
		tasks: map[string]*entry{}, dirty: map[*entry]struct{}{}, retries: map[*entry]struct{}{},
		waits:      map[*entry]time.Time{},
		blocked:    map[*entry]struct{}{},
		workQueues: newWorkQueues(w.cfg.Starts),
		resyncAt:   time.Now().Add(resyncEvery),
	}
}

// run handles messages and reconciles tasks until ctx is canceled, and then waits for actions in progress to finish.
func (l *loop) run(ctx context.Context) {
	defer l.actions.Wait()
	timer := time.NewTimer(resyncEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.inbox.kick:
			l.receive(l.inbox.take())
		case <-timer.C:
		}
		l.wake(time.Now())
		l.reconcile()
		timer.Reset(time.Until(l.nextWake()))
	}
}

func (l *loop) receive(m messages) {
	if m.online != nil {
		l.online(*m.online)
	}
	if m.state != nil {
		l.applyDesiredState(m.state)
	}
	if m.resume != nil {
		l.resumeAll(m.resume)
	}
	if m.link != nil {
		l.connected(*m.link)
	}
	for id, text := range m.notes {
		if e := l.tasks[id]; e != nil && e.busy == pull {
			e.status = e.status.noted(text)
			l.report(e)
		}
	}
	for _, do := range m.stuck {
		l.workQueues[do].free++
	}
	for _, r := range m.results {
		l.finished(r)
	}
	for _, ls := range m.lists {
		l.listedAll(ls)
	}
	for _, r := range m.synced {
		l.networks.synced(r, time.Now())
		if r.err != nil && l.ctx.Err() == nil {
			l.log.Warn("cannot update the engine's networks; retrying", zap.String("error", brief(r.err.Error())))
		}
	}
	for id := range m.hints {
		if e := l.tasks[id]; e != nil {
			l.reinspect(e)
		}
	}
}

// online records whether a manager is connected to this node.
func (l *loop) online(yes bool) {
	if yes == l.offlineSince.IsZero() {
		return
	}
	l.offlineSince = time.Time{}
	if !yes {
		l.offlineSince = time.Now()
		l.stale = true
	}
	l.markAllDirty()
}

func (l *loop) entry(id string) *entry {
	e := l.tasks[id]
	if e == nil {
		e = &entry{id: id}
		l.tasks[id] = e
	}
	return e
}

func (l *loop) markDirty(e *entry) { l.dirty[e] = struct{}{} }

func (l *loop) markAllDirty() {
	for _, e := range l.tasks {
		l.markDirty(e)
	}
}

// reinspect schedules a new inspection of a task's container.
func (l *loop) reinspect(e *entry) {
	if e.busy != nothing {
		e.again = true
		return
	}
	e.seen = false
	l.markDirty(e)
}

// retryLater schedules another attempt, after a delay that grows with each failure.
func (l *loop) retryLater(e *entry) {
	e.retryAt = time.Now().Add(reconcile.Delay(retryMin, retryMax, e.tries))
	e.tries++
	l.retries[e] = struct{}{}
}

// wake marks the tasks whose retry delay or wait time has passed, so that they are reconciled.
func (l *loop) wake(now time.Time) {
	for e := range l.retries {
		if !now.Before(e.retryAt) {
			delete(l.retries, e)
			l.markDirty(e)
		}
	}
	for e, at := range l.waits {
		if !now.Before(at) {
			delete(l.waits, e)
			l.markDirty(e)
		}
	}
	if !now.Before(l.resyncAt) {
		l.resyncAt = now.Add(resyncEvery) // advance the time even while the engine is unavailable and no containers can be listed
		l.list()
		l.networks.due = true
	}
	l.networks.wake(now)
}

func (l *loop) nextWake() time.Time {
	at := l.resyncAt
	if r := l.networks.retryAt; !r.IsZero() && r.Before(at) {
		at = r
	}
	for e := range l.retries {
		if e.retryAt.Before(at) {
			at = e.retryAt
		}
	}
	for _, due := range l.waits {
		if due.Before(at) {
			at = due
		}
	}
	return at
}
