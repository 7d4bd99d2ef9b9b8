package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// An update goes on as soon as a new task is ready. A version that crashes a second after its start could therefore
// replace all tasks before its first crash fails the update. So the last old task is replaced only when a new task has
// run for the monitor period. In a large service that has long happened, and the update takes no longer.
//
// If both tasks of the last slot can run at the same time, the new task starts at once, and awaitsProof delays only the
// stop of the old task. That also protects a service with one replica. Otherwise keepsLastOldTask delays the replacement.

// maxLastTaskWait limits that wait. Some services have a monitor period of hours, in order to roll back after late
// failures, and must not run two versions for that long.
const maxLastTaskWait = time.Minute

// keepsLastOldTask reports whether the update must not replace the task of a slot yet. The slot is the last outdated
// one among those of the plan.
func (p *rolloutView) keepsLastOldTask(last *slot, filled []*slot, c swarm.UpdateConfig) bool {
	allAtOnce := parallelism(c) >= len(filled)+p.settled.count()
	if allAtOnce || p.rollingBack() || c.FailureAction == swarm.UpdateFailureActionContinue {
		return false
	}
	// A settled slot that does not wait for a node either has an old task, or a new task that has passed the period.
	if serving(last) == 0 || p.settled.count() > p.settled.inFlight() {
		return false
	}
	undecided := p.settled.inFlight() > 0
	var firstEnd time.Time
	for _, s := range filled {
		t, _ := s.split(p.service.Revision)
		switch {
		case t == nil || s == last || p.failed(s) || p.givenUp(t):
		case t.Passed || t.over() && !p.crashed(t):
			return false
		case !t.running(): // This includes a task of an earlier update that has just crashed, and is about to be restarted.
			undecided = true
		default:
			end, waits := p.periodEnd(p.runningSince(t.ID), p.lastTaskWait(c))
			if !waits {
				return false
			}
			undecided = true
			if firstEnd.IsZero() || end.Before(firstEnd) {
				firstEnd = end
			}
		}
	}
	if !firstEnd.IsZero() {
		p.replanAt(firstEnd)
	}
	return undecided
}

// startsBeside reports whether the replacement of a slot's old task can run while the old task does.
func (p *rolloutView) startsBeside(s *slot) bool {
	_, old := s.split(p.service.Revision)
	r, ok := p.revisions[p.service.Revision]
	if !ok || p.config().Order != swarm.UpdateOrderStartFirst || p.runsAlone(old) {
		return false
	}
	if p.group != nil || api.WritesMounts(&r.Spec) { // A volume may allow only one writer.
		return false
	}
	return p.takes == nil || p.takes(r, &api.Task{NodeID: old.NodeID, Slot: old.Slot, Home: old.Home}) == ""
}

// isUnprovenLast reports whether keepsLastOldTask applies to a slot that already has its replacement.
func (p *rolloutView) isUnprovenLast(last *slot) bool {
	filled := p.filled()
	hasOld := func(s *slot) bool {
		_, old := s.split(p.service.Revision)
		return old != nil && s != last
	}
	return !p.settled.hasOutdated() && !slices.ContainsFunc(filled, hasOld) && p.keepsLastOldTask(last, filled, p.config())
}

// needsProof reports whether an old task stays available during the monitor period of its replacement.
func (p *serviceView) needsProof(current, old *task) bool {
	toleratesFailures := p.config().FailureAction == swarm.UpdateFailureActionContinue
	return current.running() && !toleratesFailures && !p.rollingBack() && !p.stopsFirst(current, old)
}

// awaitsProof reports whether the last old task must keep serving, although its replacement is ready.
func (p *rolloutPlanner) awaitsProof(current, old *task) bool {
	c := p.config()
	bothServe := current.running() && !current.lacksPort() && old.serves() && !p.nodeLost(old)
	if !bothServe || !p.needsProof(current, old) {
		return false
	}
	if p.settled.count() > 0 {
		// During an update, a settled slot has an old task that runs, or a new task that has passed the period.
		p.needsAll = p.needsAll || !p.updating()
		if p.settled.hasOutdated() || p.settled.count() > p.settled.inFlight() {
			return false
		}
	}
	var firstEnd time.Time
	for _, s := range p.slots {
		t, other := s.split(p.service.Revision)
		switch {
		case other != nil && s != old.slot && other.running():
			return false
		case t == nil:
		case t.Passed:
			return false
		case t.running() && !t.lacksPort():
			end, waits := p.periodEnd(p.runningSince(t.ID), p.progress.lastTaskWait(c))
			if !waits {
				return false
			}
			if firstEnd.IsZero() || end.Before(firstEnd) {
				firstEnd = end
			}
		}
	}
	p.replanAt(firstEnd)
	return true
}

// lastTaskWait returns how long a new task must have run before the last old task is replaced.
func (p *rolloutView) lastTaskWait(c swarm.UpdateConfig) time.Duration {
	if api.Global(p.service.Spec.Mode) {
		// For a global service, the docker CLI counts only the nodes that have a new task. If they were the same for a
		// whole monitor period, it would report success before the last node is updated.
		return min(c.Monitor-time.Second, maxLastTaskWait)
	}
	return min(c.Monitor, maxLastTaskWait)
}
