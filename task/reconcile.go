package task

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
)

// reconcile takes the next possible steps for every task that is marked as changed.
func (l *loop) reconcile() {
	now := time.Now()
	maps.Copy(l.dirty, l.blocked) // recheck tasks that wait for a volume, because any change may have unblocked them
	clear(l.blocked)
	l.markSidecarsDirty()
	es := make([]*entry, 0, len(l.dirty))
	for e := range l.dirty {
		es = append(es, e)
	}
	clear(l.dirty)
	slices.SortFunc(es, bySlot)
	for _, e := range es {
		l.reconcileTask(e, now, false) // only queue the action here, so that tasks that were queued earlier go first
	}
	for _, ln := range l.workQueues {
		for e := ln.pop(); e != nil; e = ln.pop() {
			l.reconcileTask(e, now, true)
		}
	}
	l.syncNetworks()
}

// bySlot sorts tasks by service and slot number, which is the order that users expect.
func bySlot(a, b *entry) int {
	if a.assignment != nil && b.assignment != nil {
		x, y := a.assignment.Task, b.assignment.Task
		if c := cmp.Or(cmp.Compare(x.ServiceID, y.ServiceID), cmp.Compare(x.Slot, y.Slot)); c != 0 {
			return c
		}
	}
	return cmp.Compare(a.id, b.id)
}

// reconcileTask applies all immediate status changes of a task. If turn is true, the task is at the front of
// its work queue, and its next engine action may begin.
func (l *loop) reconcileTask(e *entry, now time.Time, turn bool) {
	l.followLease(e)
	if e.busy != nothing {
		if interrupts(e.desired(), e.busy) || l.hookOutlivesOwner(e) {
			e.cancel()
		}
		return
	}
	do := inspect
	delete(l.waits, e)
	if !e.seen && e.container == nil && l.listed {
		e.seen = true // the task has no container, or the container list would have included it
	}
	if e.seen {
		l.followOwner(e)
		do = l.decide(e, now)
	}
	if e.mustReportAgain && e.seen && l.up && l.listed {
		l.report(e)
	}
	switch {
	case do == nothing, !l.up, !l.listed:
		e.queued = nothing
	case do == forget:
		l.forget(e)
	case do != inspect && !l.confirmed && !e.restartsInPlace(do) && !e.stopsForOwner(do):
		// Until the managers have sent a state, only containers that were already running are restarted. No
		// other action begins, because the state on disk may be long out of date.
		e.queued = nothing
	case l.waitsForGroup(e, do, now):
		e.queued = nothing
	case do == start && l.waitsForWriter(e):
		e.queued = nothing
	case now.Before(e.retryAt):
		l.retries[e] = struct{}{}
	default:
		do = l.withWriterCheck(e, do)
		if turn && l.workQueues[do].free > 0 {
			l.begin(e, do, now)
		} else {
			l.workQueues[do].wait(e, do)
		}
	}
}

// decide applies status changes to a task until an engine action is needed, and returns that action.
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
	e.explainHeld(&st)
	e.status = st
	if st.State == swarm.TaskStateComplete && len(l.sidecars) > 0 {
		l.waits[e] = time.Now() // Another round starts the sidecars that have waited for this task.
	}
	// Update the task's lease before reporting its status, because the managers give the lease of an exited
	// task to another task.
	l.followLease(e)
	l.report(e)
	log := l.log.Debug
	if st.Err != "" {
		log = l.log.Info
	}
	log("task", zap.String("task", e.id), zap.String("state", string(st.State)), zap.String("error", st.Err))
}

func (l *loop) report(e *entry) {
	e.reported, e.mustReportAgain = true, false
	l.statusStore.recordAndReport(e.id, e.status)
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

func (l *loop) situation(e *entry) situation {
	s := situation{desired: e.desired(), status: e.status, container: e.container, pulled: e.pulled, offlineSince: l.offlineSince}
	if c := e.container; c != nil && c.Phase == Exited {
		// If this daemon process has seen the container running, the container was not stopped by a host reboot.
		host := !e.ran && !c.FinishedAt.IsZero() && c.FinishedAt.Before(l.cfg.Booted)
		// Without evidence, a job is taken to have completed, and any other task to have been stopped.
		presumed := c.ExitForgotten && e.assignment != nil && !e.assignment.Task.RunsOnce()
		s.stoppedWithEngine = host || presumed || l.outage.covers(c.FinishedAt)
		// After a power cut, the engine records its own start as the time of the exit.
		s.rebooted = !e.ran && e.status.Timestamp.Before(l.cfg.Booted)
	}
	s.hooks, s.postStartDue = e.hooks, e.postStartDue()
	s.held, s.resumes, s.confirmed = e.held != "", e.resumes, l.confirmed
	s.awaitsManagers = l.awaitsManagers(e)
	s.stale = l.stale
	s.stopTook = e.stopTook
	if e.assignment != nil {
		s.job = e.assignment.Task.RunsOnce()
		s.mayConvertData = e.assignment.Task.Data().MayConvert
		s.first = e.container != nil && e.container.FinishedAt.Before(e.stopAt)
		s.attempts, s.restarts = int(e.assignment.Task.Attempts), e.assignment.Task.RestartTimes()
		if e.assignment.Draining {
			s.hold = e.drainDeadline
		}
		if r := e.assignment.Revision; r != nil {
			s.spec = &r.Spec
			s.policy = r.Spec.TaskTemplate.RestartPolicy
			s.healthyWithin = healthyWithin(r)
		}
	}
	s.lostOwner = e.group.lostOwner
	s.needsLease = needsLease(e.assignment)
	if s.needsLease && l.cfg.Leases != nil {
		s.lease = l.cfg.Leases.State(e.id)
	}
	return s
}
