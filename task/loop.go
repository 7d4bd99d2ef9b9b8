package task

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/internal/api"
)

// resyncEvery bounds how long a lost event can go unnoticed. None is lost while the
// engine is connected: this is a safety net, and should cost next to nothing.
const resyncEvery = time.Minute

// retryMin and retryMax bound the backoff after the engine failed to do something.
const (
	retryMin = time.Second
	retryMax = 30 * time.Second
)

// drainTimeout is how long a task that is to stop waits until other nodes send it no
// new connections, counted from when this node first receives the request. The leader
// confirms that normally within milliseconds; a daemon that restarts needs seconds.
// After that, a node that does not answer must not block everything else: the
// connections that it still sends are refused, and its clients can retry.
const drainTimeout = 10 * time.Second

// entry is one task, or one container whose task is unknown.
type entry struct {
	id         string
	assignment *api.Assignment // nil if the managers do not list it
	status     status
	told       bool // status was reported since the daemon started

	drainDeadline time.Time // until when its stop waits for other nodes; zero if it never had to
	stopAt        time.Time // when this run of the daemon was told to stop it; zero if an earlier one was, or none

	container *Container
	seen      bool // container is up to date since the engine was last connected
	ran       bool // the container was seen running since the daemon started
	pulled    bool
	resumes   bool // it stays, and has not run since the host booted

	busy   action
	cancel context.CancelFunc // cancels busy
	again  bool               // the container may have changed while busy
	queued action

	tries   int
	retryAt time.Time
}

// saw records what is known of the container; sure means that it is complete and up to
// date.
func (e *entry) saw(c *Container, sure bool) {
	e.container, e.seen = c, sure
	e.ran = e.ran || c != nil && c.Phase == Running
	e.resumes = e.resumes && !e.ran
}

// loop is the only goroutine that accesses the tasks. It only decides: anything that
// takes time runs in other goroutines, which put the result in the inbox.
type loop struct {
	*Worker
	ctx          context.Context
	tasks        map[string]*entry
	dirty        map[*entry]struct{} // to be reconciled in this round
	retries      map[*entry]struct{}
	waits        map[*entry]time.Time // when to reconcile tasks that wait for a point in time
	blocked      map[*entry]struct{}  // tasks that wait for another writer of their volume
	offlineSince time.Time            // since when no manager is connected to this node; zero while one is
	workQueues   map[action]*workQueue
	actions      sync.WaitGroup

	state     *api.NodeState
	confirmed bool           // state came from the managers, not from the disk
	kept      *api.NodeState // see Worker.Resume; nil once confirmed

	up       bool // the engine is connected
	outage   outage
	listed   bool // tasks includes every container that the engine had when it was connected
	listing  bool
	relist   bool
	fresh    bool // the next list is the first since the engine was connected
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

// run handles messages and reconciles until ctx ends, then waits for actions under way.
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
		l.want(m.state)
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
	}
	l.markAllDirty()
}

// restore loads the state that the last run left on disk.
func (l *loop) restore(r *record) {
	if r == nil {
		return
	}
	l.state = r.state()
	l.statusStore.setState(l.state, false)
	for id, a := range l.state.Tasks {
		e := l.entry(id)
		e.assignment, e.status = a, statusOf(a.Task)
		if st, ok := r.Status[id]; ok {
			e.status = later(e.status, st)
		}
		l.statusStore.know(id, e.status)
	}
}

// want applies a new state from the managers.
func (l *loop) want(s *api.NodeState) {
	old := l.state
	l.state, l.kept = s, nil
	if !l.confirmed || old == nil || old.ClusterID != s.ClusterID {
		l.confirmed = true
		l.markAllDirty()
		if old == nil || old.ClusterID != s.ClusterID {
			l.listed, l.fresh = false, true // another cluster's containers are ours
			l.list()
		}
	}
	changed := old == nil || len(old.Tasks) != len(s.Tasks)
	for id, a := range s.Tasks {
		e := l.entry(id)
		if e.assignment == a {
			continue
		}
		if e.assignment == nil || e.assignment.Task.DesiredState != a.Task.DesiredState {
			changed = true
		}
		if e.assignment != nil && !stopWanted(e.desired()) && stopWanted(a.Task.DesiredState) {
			e.stopAt = time.Now()
		}
		e.assignment = a
		if a.Draining && e.drainDeadline.IsZero() {
			e.drainDeadline = time.Now().Add(drainTimeout)
		}
		e.status = later(e.status, statusOf(a.Task))
		if !e.told && isNews(e.status, a.Task.Status) {
			l.report(e)
		} else {
			l.statusStore.know(id, e.status)
		}
		l.markDirty(e)
	}
	for id, e := range l.tasks {
		if e.assignment != nil && s.Tasks[id] == nil {
			e.assignment = nil
			changed = true
			l.statusStore.forget(id)
			l.markDirty(e)
		}
	}
	if old == nil || !maps.Equal(old.Networks, s.Networks) {
		l.networks.due, changed = true, true
	}
	l.statusStore.setState(s, changed)
}

// isNews reports whether a status should be reported to managers that know another one.
func isNews(st status, known swarm.TaskStatus) bool {
	a, b := st.ContainerStatus, known.ContainerStatus
	return api.Before(known.State, st.State) ||
		known.State == st.State && !api.Terminal(st.State) && a != nil && b != nil && *a != *b
}

// later returns the status that is further in a task's life. The end of a task is
// final, whatever is learned about it afterwards.
func later(a, b status) status {
	if !api.Terminal(a.State) && api.Before(a.State, b.State) || a.State == "" {
		return b
	}
	return a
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

// reconcile does what can be done for every task that something changed for.
func (l *loop) reconcile() {
	now := time.Now()
	maps.Copy(l.dirty, l.blocked) // any change may have ended their wait
	clear(l.blocked)
	es := make([]*entry, 0, len(l.dirty))
	for e := range l.dirty {
		es = append(es, e)
	}
	clear(l.dirty)
	slices.SortFunc(es, bySlot)
	for _, e := range es {
		l.reconcileTask(e, now, false) // those already queued go first
	}
	for _, ln := range l.workQueues {
		for e := ln.pop(); e != nil; e = ln.pop() {
			l.reconcileTask(e, now, true)
		}
	}
	l.syncNetworks()
}

// bySlot orders tasks by service and slot, as users count them.
func bySlot(a, b *entry) int {
	if a.assignment != nil && b.assignment != nil {
		x, y := a.assignment.Task, b.assignment.Task
		if c := cmp.Or(cmp.Compare(x.ServiceID, y.ServiceID), cmp.Compare(x.Slot, y.Slot)); c != 0 {
			return c
		}
	}
	return cmp.Compare(a.id, b.id)
}

// reconcileTask applies all steps of a task that take no time, and begins the next
// action if it is the task's turn.
func (l *loop) reconcileTask(e *entry, now time.Time, turn bool) {
	l.followLease(e)
	if e.busy != nothing {
		if interrupts(e.desired(), e.busy) {
			e.cancel()
		}
		return
	}
	do := inspect
	delete(l.waits, e)
	if !e.seen && e.container == nil && l.listed {
		e.seen = true // the list would contain it
	}
	if e.seen {
		do = l.decide(e, now)
	}
	switch {
	case do == nothing, !l.up, !l.listed:
		e.queued = nothing
	case do == forget:
		l.forget(e)
	case do != inspect && !l.confirmed && !e.revives(do):
		// Without managers, containers that ran are restarted, and nothing else is
		// begun: the state on disk may be long out of date.
		e.queued = nothing
	case do == start && l.waitsForWriter(e):
		e.queued = nothing
	case now.Before(e.retryAt):
		l.retries[e] = struct{}{}
	case !turn, l.workQueues[do].free == 0:
		l.workQueues[do].wait(e, do)
	default:
		l.begin(e, do, now)
	}
}

// decide applies status changes until an action is needed.
func (l *loop) decide(e *entry, now time.Time) action {
	for {
		st := next(l.situation(e), now)
		if st.status == nil {
			if !st.at.IsZero() {
				l.waits[e] = st.at
			}
			return st.do
		}
		l.become(e, *st.status)
	}
}

func (l *loop) become(e *entry, st status) {
	e.status = st
	l.followLease(e) // before the report: at an end, the managers give the lease to another task
	l.report(e)
	log := l.log.Debug
	if st.Err != "" {
		log = l.log.Info
	}
	log("task", zap.String("task", e.id), zap.String("state", string(st.State)), zap.String("error", st.Err))
}

func (l *loop) report(e *entry) {
	e.told = true
	l.statusStore.tell(e.id, e.status)
}

func (l *loop) forget(e *entry) {
	e.queued = nothing
	delete(l.tasks, e.id)
	delete(l.retries, e)
	delete(l.waits, e)
	delete(l.blocked, e)
	if l.cfg.Leases != nil {
		l.cfg.Leases.Release(e.id)
	}
	l.networks.due = true // the container may have been the last on a network
}

// reinspect requests a new inspection of a task's container.
func (l *loop) reinspect(e *entry) {
	if e.busy != nothing {
		e.again = true
		return
	}
	e.seen = false
	l.markDirty(e)
}

func (e *entry) desired() swarm.TaskState {
	if e.assignment == nil {
		return unlisted
	}
	return e.assignment.Task.DesiredState
}

// revives reports whether an action restarts a container that ran before.
func (e *entry) revives(do action) bool {
	return do == start && e.status.State == swarm.TaskStateRunning
}

func (l *loop) situation(e *entry) situation {
	s := situation{desired: e.desired(), status: e.status, container: e.container, pulled: e.pulled, offlineSince: l.offlineSince}
	if c := e.container; c != nil && c.Phase == Exited {
		// If this run has seen the container running, the host did not end it.
		host := !e.ran && !c.FinishedAt.IsZero() && c.FinishedAt.Before(l.cfg.Booted)
		s.cut = host || l.outage.covers(c.FinishedAt)
	}
	s.replaced, s.resumes, s.confirmed = l.kept != nil && l.kept.Tasks[e.id] == nil, e.resumes, l.confirmed
	if e.assignment != nil {
		s.job = e.assignment.Task.RunsOnce()
		s.first = e.container != nil && e.container.FinishedAt.Before(e.stopAt)
		s.attempts, s.restarts = e.assignment.Task.Attempts, e.assignment.Task.Restarts
		if e.assignment.Draining {
			s.hold = e.drainDeadline
		}
		if r := e.assignment.Revision; r != nil {
			s.policy = r.Spec.TaskTemplate.RestartPolicy
		}
	}
	if s.exclusive = exclusive(e.assignment); s.exclusive && l.cfg.Leases != nil {
		s.lease = l.cfg.Leases.State(e.id)
	}
	return s
}

// retryLater schedules another attempt, after a delay that grows with each failure.
func (l *loop) retryLater(e *entry) {
	e.retryAt = time.Now().Add(min(retryMin<<min(e.tries, 10), retryMax))
	e.tries++
	l.retries[e] = struct{}{}
}

// wake marks the tasks whose delay is over.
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
		l.resyncAt = now.Add(resyncEvery) // also while the engine is unavailable and nothing is listed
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
