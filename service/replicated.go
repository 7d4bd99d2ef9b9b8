package service

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// evict replaces tasks on nodes that cannot or may not run them any more: down,
// removed, drained, or excluded by the service's constraints. The replacement keeps the
// revision: only an update changes that.
func (p *planner) evict() {
	// A task of a global service has no other node, and a job opens its slots itself:
	// only replicas move.
	mode := modeOf(p.service)
	movable := !api.Global(mode) && !api.Job(mode) && !p.service.Settings().Stopped
	moving := p.moving()
	for _, s := range p.slots {
		p.cancelReplacements(s)
		for _, t := range s.wanted() {
			t.outgoing = movable && (t.serves() && !p.nodeLost(t) && (!p.mayStay(t) || moving[t]) && p.mayOutlast(t) || p.keepsLease(t))
		}
		for _, t := range s.wanted() {
			if t.NodeID == "" || t.over() || p.mayStay(t) || p.returns(t) || p.stays(t) {
				continue
			}
			if p.node(t.NodeID) == nil {
				t.edit().Status = swarm.TaskStatus{
					Timestamp: p.now, State: swarm.TaskStateOrphaned, Message: "node left the cluster",
					ContainerStatus: t.Status.ContainerStatus,
				}
			}
			t.stop()
			if movable && len(s.wanted()) == 0 {
				p.createReplacement(s, t)
			}
		}
		p.replaceOutgoing(s)
	}
}

// createReplacement creates a task in the same slot, for another node. It inherits the
// count of failures.
func (p *planner) createReplacement(s *slot, t *task) {
	n := p.create(s, t.Revision)
	n.Attempts, n.Failures, n.NotBefore = t.Attempts, t.Failures, t.NotBefore
	n.Restarts, n.RestartCount, n.Passed = t.Restarts, t.RestartCount, t.Passed
}

// replaceOutgoing keeps a serving task until its replacement serves, whatever the
// update order: its node still works. If no replacement can run, it stops the task
// anyway, or the node could never be drained.
func (p *planner) replaceOutgoing(s *slot) {
	var last *task
	for _, t := range s.tasks {
		switch {
		case !t.outgoing:
		case last == nil || t.Revision == p.service.Revision && last.Revision != t.Revision:
			if last != nil {
				last.stopOutgoing()
			}
			last = t
		default:
			t.stopOutgoing()
		}
	}
	if last == nil {
		return
	}
	if len(s.wanted()) == 0 {
		p.createReplacement(s, last)
		return
	}
	for _, next := range s.wanted() {
		free := last.Leave && p.mayStay(last) // to stay
		switch {
		case p.keepsLease(last), p.pin(last).prepare:
		case free && next.NodeID == last.NodeID || free && p.replacementFailed(next, last):
			p.cancelMove(s, last)
			return
		case next.running() || p.takesOver(next):
			last.stopOutgoing()
			return
		case !p.replacementFailed(next, last):
		default:
			last.stopOutgoing()
			return
		}
	}
}

// stopOutgoing stops an outgoing task.
func (t *task) stopOutgoing() {
	t.outgoing = false
	t.stop()
}

// maxReplacementFailures is how many replacements in a row may fail before the outgoing
// task is stopped all the same. One failure may be chance.
const maxReplacementFailures = 3

// replacementFailed reports whether a replacement will not run: it is unschedulable, or
// failed for good or too often.
func (p *planner) replacementFailed(next, last *task) bool {
	if next.over() {
		return !policyOf(p.revision(next)).restarts(next, p.stable(next))
	}
	return p.unschedulable(next) && !p.mayFitSoon(next) || next.Failures >= last.Failures+maxReplacementFailures
}

// mayFitSoon reports whether a node may soon accept a task that none accepts now: its
// engine does not answer, which is temporary, or the node will be down within seconds.
func (p *planner) mayFitSoon(t *task) bool {
	q := p.request(t.Revision)
	return slices.ContainsFunc(p.nodesWithoutEngine(), func(n *api.Node) bool { return scheduler.Eligible(n, q) })
}

// nodesWithoutEngine returns the nodes that lack nothing but an answering engine. They
// are few, and looked up once per plan.
func (p *planner) nodesWithoutEngine() []*api.Node {
	if p.silent == nil {
		p.silent = []*api.Node{}
		for n := range p.nodes {
			if n.NoEngine && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
				p.silent = append(p.silent, n)
			}
		}
	}
	return p.silent
}

// unschedulable reports whether no node accepts a task.
func (p *planner) unschedulable(t *task) bool {
	return t.NodeID == "" && t.Status.Err != "" && !inBackoff(t.Task)
}

func (p *planner) mayStay(t *task) bool {
	n := p.node(t.NodeID)
	return n != nil && n.Status.State != swarm.NodeStateDown && scheduler.Eligible(n, p.request(t.Revision)) && p.withData(t)
}

// request returns what a revision requires of nodes, parsed once for all its tasks. What cannot be
// read stops no task that already runs.
func (p *planner) request(revision string) *scheduler.Request {
	q, ok := p.requests[revision]
	if ok {
		return q
	}
	q = &scheduler.Request{}
	if r := p.revisions[revision]; r != nil {
		*q, _ = scheduler.NewRequest(r)
	}
	p.requests[revision] = q
	return q
}

// trimSlots leaves at most one wanted task of the target revision in a slot, and one of
// another revision where the update order allows two at a time.
func (p *planner) trimSlots() {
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
		if current == nil || outdated == nil {
			continue
		}
		if current.running() && !current.lacksPort() || p.meantToEnd(current) || outdated.over() ||
			p.config().Order != swarm.UpdateOrderStartFirst && (current.NodeID != "" || !p.keepOld(outdated)) {
			outdated.stop() // the new task took over, or is allowed to
		}
	}
}

// compareStopCost orders tasks of a slot by what is lost if they are stopped.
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

// promote lets prepared tasks run, once their backoff has passed and the task that they
// replace has ended: only one task runs in a slot at a time, unless the update order
// says otherwise.
func (p *planner) promote() {
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.NodeID == "" && t.DesiredState == swarm.TaskStateRunning && (p.waitsForOld(s, t) || p.blockedByWriter(s, t)) {
				// The node of the task that it replaces was down, and is back: both may get
				// the same node.
				t.edit().DesiredState = swarm.TaskStateReady
			}
			if t.over() || p.heldByVolumes(t) || t.DesiredState != swarm.TaskStateReady {
				continue
			}
			if p.waitsToRestart(t) {
				p.replanAt(t.NotBefore)
				p.showBackoff(t)
				continue
			}
			if p.waitsForLease(t) {
				continue
			}
			p.showWriter(s, t)
			if p.waitsForOld(s, t) {
				continue
			}
			limit := p.service.Settings().StartTimeout
			if p.blockedByOld(s, t) || p.blockedByWriter(s, t) {
				if limit > 0 && t.StartBy == nil { // an update does not wait for room forever
					t.edit().StartBy = new(p.now.Add(limit))
				}
				continue
			}
			t.markOneWriter(p.pin(t))
			n := t.edit()
			n.DesiredState, n.Leased = swarm.TaskStateRunning, p.exclusive && p.exclusiveTask(t)
			if limit > 0 {
				n.StartBy = new(p.now.Add(limit))
			}
			if inBackoff(n) {
				n.Status.Err = ""
			}
		}
	}
}

// waitsForOld reports whether another task of the slot has to end before a task may run.
func (p *planner) waitsForOld(s *slot, t *task) bool {
	return slices.ContainsFunc(s.tasks, func(o *task) bool { return p.stopping(o) && !p.besideRun(t, o) })
}

// stopping reports whether a task was told to stop and may still run. A node that is
// down cannot report that, and is not waited for.
func (p *planner) stopping(t *task) bool {
	return !t.gone && !t.outgoing && !t.wanted() && !p.ended(t) && !p.nodeLost(t)
}

// orphanAfter is how long a node must be down until its tasks are given up. It is
// Swarm's value.
const orphanAfter = 24 * time.Hour

// markOrphaned marks tasks of nodes that have been down for too long. Until then such a
// task may still run, and keeps its address; afterwards it is history.
func (p *planner) markOrphaned(slots ...*slot) {
	for _, s := range slots {
		for _, t := range s.tasks {
			if t.before == nil || t.over() || t.wanted() && !p.absent(t) || t.NodeID == "" {
				continue
			}
			n := p.node(t.NodeID)
			if n == nil || n.Status.State != swarm.NodeStateDown {
				continue
			}
			if due := orphanedFrom(n); due.After(p.now) {
				p.replanAt(due)
				continue
			}
			// Without retries it stays the one that counts, as it may have completed.
			if t.wanted() && policyOf(p.revision(t)).condition != swarm.RestartPolicyConditionNone {
				t.stop()
			}
			t.edit().Status = swarm.TaskStatus{
				Timestamp: p.now, State: swarm.TaskStateOrphaned,
				Message:         "node has been down for " + orphanAfter.String(),
				ContainerStatus: t.Status.ContainerStatus,
			}
		}
	}
}

// orphanedFrom returns when the tasks of a node that is down are given up.
func orphanedFrom(n *api.Node) time.Time {
	since := n.DownSince
	if since.IsZero() { // older versions did not record that time
		since = n.UpdatedAt
	}
	return since.Add(orphanAfter)
}

// reap deletes removed tasks that have ended, and excess history. What is kept of closed
// slots is as much as for one other slot, however many they were.
func (p *planner) reap() {
	var closed []*task
	for _, s := range p.slots {
		var past []*task
		keep := p.history
		for _, t := range s.tasks {
			switch {
			case t.before == nil:
				keep--
			case t.DesiredState == swarm.TaskStateRemove:
				t.gone = p.ended(t) // on a node that is down it may still run, with its address
			case !t.wanted() && t.NodeID == "" && !t.over():
				t.gone = true // it was never sent to a node: no attempt was made
			case t.wanted() || !p.ended(t) || t.rests || p.counts(t):
				if !p.inEarlierRun(t) { // such runs leave room for the history
					keep--
				}
			default:
				past = append(past, t)
			}
		}
		if p.closedSlot(s) {
			closed = append(closed, past...)
		} else {
			p.deleteOldest(past, keep)
		}
	}
	p.deleteOldest(closed, p.history)
}

// deleteOldest deletes all but the newest tasks.
func (p *planner) deleteOldest(past []*task, keep int) {
	if p.history < 0 || len(past) <= max(keep, 0) {
		return
	}
	slices.SortFunc(past, func(a, b *task) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range past[max(keep, 0):] {
		t.gone = true
	}
}

// closedSlot reports whether a slot has history alone, because the service was scaled
// down.
func (p *planner) closedSlot(s *slot) bool {
	return p.service != nil && p.service.Spec.Mode.Replicated != nil && !p.service.Settings().Stopped &&
		!slices.ContainsFunc(s.tasks, func(t *task) bool { return t.wanted() || t.outgoing })
}

// keptRevisions is how many of the newest revisions are kept although nothing uses
// them, for rollbacks.
const keptRevisions = 10

// dropRevisions finds the revisions that nothing refers to any more.
func (p *planner) dropRevisions() {
	used := map[string]bool{}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			// A task that this plan deletes counts as well: its revision must exist
			// until it is really gone.
			used[t.Revision] = true
		}
	}
	all := make([]*api.Revision, 0, len(p.revisions))
	for _, r := range p.revisions {
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *api.Revision) int {
		return cmp.Or(cmp.Compare(b.Number, a.Number), cmp.Compare(a.ID, b.ID))
	})
	for i, r := range all {
		if s := p.service; s != nil && (i < keptRevisions && r.OneOff == "" || r.ID == s.Revision || r.ID == s.PreviousRevision || p.runNeeds(r)) {
			continue
		}
		if !used[r.ID] && !p.settled.uses(r.ID) {
			p.dropped = append(p.dropped, r)
		}
	}
}
