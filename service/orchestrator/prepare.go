package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// An update stops an old task only after its replacement is prepared. Prepared means that the replacement's
// node has the image, has run the checks that it can, and has created the container. The node reports this as
// the state READY. A mistyped image or a missing bind mount source therefore fails the update without
// stopping any working task.

// worthKeeping reports whether an outdated task should keep running until its replacement is prepared. This
// includes a task that is starting or restarting, because it would be back shortly. A rollback does not wait
// for such a task, because that is the task that failed.
func (p *rolloutView) worthKeeping(old *task) bool {
	switch {
	case old.inUse():
		return true
	case p.rollingBack() || p.unschedulable(old) && old.Sidecar == nil:
		return false
	case old.over():
		return policyOf(p.revision(old)).restarts(old, p.stable(old))
	}
	// Keep an old task that is assigned to a node and was told to run, or that is a restart or a standby task.
	// Any other task that was never told to run is an unused replacement left over from an earlier update.
	return old.DesiredState == swarm.TaskStateRunning && old.NodeID != "" || old.RestartCount > 0 || old.Passed
}

// takesPlace reports whether a slot's old task must be stopped now in favor of the new task.
func (p *rolloutView) takesPlace(current, old *task) bool {
	switch {
	case current.running() && !current.lacksPort() || p.completedAsExpected(current) || !p.worthKeeping(old):
		return true
	case p.paused() && current.DesiredState == swarm.TaskStateReady:
		return false // Do not stop the old task in this case. The cancelUnprepared method stops the new task instead.
	case p.paused() && old.Status.State == swarm.TaskStateRunning && !p.stopsFirst(current, old):
		return false // The old task may only be waiting for a sidecar to restart, while the new revision has already failed.
	}
	return p.prepared(current) && (p.stopsFirst(current, old) || !old.inUse())
}

// stopsFirst reports whether the old task must exit before the new task may start, either because of the
// update order, because the old task runs alone, or because their node has no room for both.
func (p *serviceView) stopsFirst(current, old *task) bool {
	return p.config().Order != swarm.UpdateOrderStartFirst || p.runsAlone(old) || p.inPlaceOf(current, old)
}

// prepared reports whether a task's container has been created and could start as soon as the slot's old task
// has exited.
func (p *rolloutView) prepared(t *task) bool {
	if t.over() || api.Before(t.Status.State, swarm.TaskStateReady) || p.nodeLost(t) || t.HasUnpreparedSidecar() {
		return false
	}
	if n := p.node(t.NodeID); n == nil || n.NoEngine {
		return false
	}
	pin := p.pin(t)
	return !p.waitsToRestart(t) && !pin.hold && !pin.wait
}

// stopOldTask stops a slot's old task if the new task is ready to replace it.
func (p *rolloutPlanner) stopOldTask(s *slot, current, old *task) {
	switch {
	case p.awaitsProof(current, old):
	case p.progress.takesPlace(current, old):
		if !p.takeTurn(old) {
			return
		}
		old.stop()
		if current.DesiredState == swarm.TaskStateReady && current.StartBy != nil {
			current.edit().StartBy = nil // The old task's stop grace period must not count toward the new task's start timeout.
		}
	case p.progress.toldToRunTooEarly(current, old):
		current.holdBack()
	}
}

// toldToRunTooEarly reports whether a new task would start alongside the old task although the update order
// forbids that. This can happen if the order has changed or the old task's node has returned.
func (p *rolloutView) toldToRunTooEarly(current, old *task) bool {
	waiting := current.DesiredState == swarm.TaskStateRunning && api.Before(current.Status.State, swarm.TaskStateStarting)
	mayHaveStarted := current.Leased && current.NodeID != ""
	return waiting && !mayHaveStarted && !p.nodeLost(old) && p.stopsFirst(current, old)
}

// blockedByOld reports whether a task must not start yet because the old task in its slot must exit first.
func (p *startPlanner) blockedByOld(s *slot, t *task) bool {
	isNew := t.Revision == p.service.Revision && t.Iteration == nil
	return slices.ContainsFunc(s.tasks, func(o *task) bool {
		if o.outgoing && p.runsAlone(o) && !p.nodeLost(o) {
			return true
		}
		if !o.wanted() || o.Revision == t.Revision || p.nodeLost(o) || p.besideRun(t, o) {
			return false
		}
		return (o.serves() || isNew && !o.over()) && p.stopsFirst(t, o)
	})
}

// limitPreparation applies the start timeout to replacement tasks that are waiting for the lease of an
// exclusive service. These tasks are not told to run until they are prepared, so without the timeout a
// hanging image pull would never count as a failure.
func (p *rolloutPlanner) limitPreparation(filled []*slot) {
	limit := p.service.Settings().StartTimeout
	if limit == 0 || !p.exclusive {
		return
	}
	for _, s := range filled {
		current, old := s.split(p.service.Revision)
		if current != nil && old != nil && current.StartBy == nil && !p.waitsToRestart(current) && s.turnWait == "" {
			current.edit().StartBy = new(p.now.Add(limit))
		}
	}
}

// neverStarted reports whether neither a slot's new task nor the previous attempt has reached the point of
// running a container.
func neverStarted(s *slot, current *task) bool {
	t := current
	if !t.over() && api.Before(t.Status.State, swarm.TaskStateStarting) {
		t = lastFailure(s, current.Revision)
	}
	switch t.Status.State {
	case swarm.TaskStateStarting, swarm.TaskStateRunning, swarm.TaskStateComplete:
		return false
	case swarm.TaskStateFailed:
		return t.StatusReason().Code == api.ReasonStartFailed
	}
	return true
}

// keepsOldTask reports whether a slot whose update has failed keeps its old task, regardless of the update's
// failure action.
func (p *rolloutView) keepsOldTask(s *slot) bool {
	current, _ := s.split(p.service.Revision)
	old := p.oldTask(s)
	if current == nil || old == nil || current.running() {
		return false
	}
	return current.DesiredState == swarm.TaskStateReady && p.stopsFirst(current, old) || neverStarted(s, current)
}

// updateDecides reports whether an outgoing task keeps running although its replacement has failed, because
// the replacement belongs to an update that could not prepare it. The update will be paused or rolled back,
// and the slot then moves to another node with its old revision.
func (p *rolloutView) updateDecides(s *slot, next *task) bool {
	ofUpdate := p.updating() && !p.starting() && next.Revision == p.service.Revision
	return ofUpdate && !p.unschedulable(next) && p.failed(s) && p.keepsOldTask(s)
}

// onlyPreparationFailed reports whether an update has failed only while preparing tasks: some old tasks
// remain, and no slot has failed after its new task started. Slots that the update added have no old task.
func (p *rolloutView) onlyPreparationFailed() bool {
	oldLeft := p.settled.hasOutdated()
	for _, s := range p.slots {
		oldLeft = oldLeft || p.oldTask(s) != nil
		if !p.failed(s) || p.keepsOldTask(s) {
			continue
		}
		current, _ := s.split(p.service.Revision)
		// A task that has exceeded its start timeout is replaced while its container still runs.
		isStarting := func(t *task) bool { return t.Revision == current.Revision && t.Status.State == swarm.TaskStateStarting }
		if !neverStarted(s, current) || slices.ContainsFunc(s.tasks, isStarting) {
			return false
		}
	}
	return oldLeft
}

// maxRetryWait is the longest restart backoff that an update waits for before it gives up on a replacement task.
const maxRetryWait = time.Minute

// triesAgain reports whether an update that tolerates failures should wait for another attempt to prepare a
// task. The cause may be temporary or specific to the node. If the earlier attempts all failed on the same
// node, the last attempt goes to another node.
func (p *rolloutView) triesAgain(t *task) bool {
	if t.over() {
		policy := policyOf(p.revision(t))
		return t.Failures < nodeFailureLimit && policy.restarts(t, false) && policy.delay <= maxRetryWait
	}
	return t.Failures <= nodeFailureLimit && !p.unschedulable(t) && t.NotBefore.Sub(p.now) <= maxRetryWait
}

// oldTask returns the task of an older revision that still represents a slot, or nil if there is none. This
// is either a wanted task, or a task whose node was drained or lost while the update was preparing its
// replacement.
func (p *serviceView) oldTask(s *slot) *task {
	var newest *task
	for _, t := range s.tasks {
		switch {
		case t.Revision == p.service.Revision:
		case t.wanted() || t.outgoing:
			return t
		case newest == nil || t.CreatedAt.After(newest.CreatedAt):
			newest = t
		}
	}
	if newest == nil || api.Global(p.service.Spec.Mode) {
		return nil
	}
	if newest.endedWithItsNode() || newest.running() && (p.nodeLost(newest) || newest.MayResume()) {
		return newest
	}
	return nil
}

// cancelUnprepared stops the replacement tasks of a paused update that have not taken over from their old
// tasks. Otherwise a retry might succeed hours later and replace a task although the update was reported as
// failed.
func (p *rolloutPlanner) cancelUnprepared() {
	if !p.paused() {
		return
	}
	for _, s := range p.slots {
		if !p.progress.keepsOldTask(s) {
			continue
		}
		current, _ := s.split(p.service.Revision)
		old := p.oldTask(s)
		// A task that is starting alongside the old task continues until it fails. So does a task that
		// replaces a lost task.
		waits := current.DesiredState == swarm.TaskStateReady && old.wanted()
		if !waits && !current.over() && current.Attempts == 0 {
			continue
		}
		current.stop()
		if len(s.wanted()) == 0 {
			p.createReplacement(s, old)
		}
	}
}

// trimSlots stops surplus tasks so that each slot keeps at most one task of the target revision. A slot may
// also keep one task of another revision if the update order allows two tasks at a time.
func (p *rolloutPlanner) trimSlots() {
	target := p.service.Revision
	for _, s := range p.slots {
		all := s.wanted()
		if len(all) < 2 {
			continue
		}
		slices.SortFunc(all, compareStopCost)
		var current, outdated *task
		for _, t := range all {
			switch {
			case t.Revision == target && current == nil:
				current = t
			case t.Revision != target && outdated == nil:
				outdated = t
			default:
				t.stop()
			}
		}
		if current != nil && outdated != nil {
			p.stopOldTask(s, current, outdated)
		}
	}
}

// compareStopCost sorts the tasks of a slot so that the task that is most costly to stop comes first: running
// tasks, then starting tasks, then exited tasks.
func compareStopCost(a, b *task) int {
	rank := func(t *task) int {
		switch {
		case t.running():
			return 0
		case !t.over():
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
}
