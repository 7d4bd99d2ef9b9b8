package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A service update may find no node for its new tasks, either because no node accepts them or because the old
// tasks still hold the resources that the new tasks need. In the first case, the old tasks keep running and
// the update status says why it is waiting. In the second case, a new task is prepared on the node of its old
// task and starts when the old task has exited.

// noNode is the prefix of the part of an update's message that explains why the update is waiting for a node.
const noNode = "; it waits for a node: "

// reportUnschedulable adds the reason why a task cannot be scheduled to the update's message. It omits the reason
// while another task is still starting or stopping, because that may free resources.
func (p *rolloutPlanner) reportUnschedulable(filled []*slot) {
	if p.starting() {
		return // Starting a service completes without waiting for tasks that cannot be scheduled.
	}
	why := ""
	for _, s := range filled {
		t, old := s.split(p.service.Revision)
		if t == nil {
			continue
		}
		if p.progress.starts(s, t) || old != nil && p.unschedulable(t) && p.progress.oldTaskBlocksUpdate(old) {
			why = ""
			break
		}
		if p.unschedulable(t) && why == "" {
			why = t.Status.Err
		}
	}
	if p.settled.inFlight() > 0 {
		why = ""
	}
	if p.rollout.Reason.NoNode == why {
		return
	}
	r := p.rollout.WithRemark(noNodeMessage(why))
	r.Reason.NoNode = why
	p.setRollout(r)
}

// noNodeMessage returns the end of the message of an update that waits for a node; "" if it does not wait.
func noNodeMessage(why string) string {
	if why == "" {
		return ""
	}
	return noNode + why
}

// starts reports whether a slot's new task is about to run or is waiting for the old task to stop. It returns
// false for a slot whose update has failed, because such a slot says nothing about the progress of other
// slots.
func (p *rolloutView) starts(s *slot, t *task) bool {
	return !p.failed(s) && (t.NodeID != "" && !t.running() && !t.over() || slices.ContainsFunc(s.tasks, p.stopping))
}

// oldTaskBlocksUpdate reports whether only the old task blocks a start-first update: its node would accept the new task
// in its place, but no node has room for the new task while the old task runs.
func (p *rolloutView) oldTaskBlocksUpdate(old *task) bool {
	r, ok := p.revisions[p.service.Revision]
	return ok && p.takes != nil && p.config().Order == swarm.UpdateOrderStartFirst && p.takes(r, old.Task) == "" &&
		p.takes(r, &api.Task{NodeID: old.NodeID, Slot: old.Slot, Home: old.Home}) != ""
}

// inPlaceOf reports whether a new task is being prepared on the node of an old task, and the node has no room
// to run both.
func (p *serviceView) inPlaceOf(t, old *task) bool {
	if t.NodeID == "" || t.NodeID != old.NodeID || t.DesiredState != swarm.TaskStateReady || p.overbooked == nil ||
		t.Sidecar != nil {
		return false
	}
	return p.overbooked(t.ID, p.request(t.Revision).MaxPerNode)
}

// inPlace tracks, within one plan, the new tasks that are prepared to replace old tasks on the same node.
type inPlace struct {
	// replaced holds the old tasks whose replacements are waiting on the same node, keyed by node ID.
	replaced map[string][]*api.Task
	// leaving counts the old tasks whose replacements have been scheduled on any node, keyed by the old
	// task's node ID.
	leaving map[string]int
	// busy is true while a task is being replaced on its own node. A start-first update replaces only one
	// task at a time in this way, regardless of its parallelism, because start-first means that no replica
	// should be missing.
	busy bool
}

func newInPlace(p *planner) *inPlace {
	in := &inPlace{replaced: map[string][]*api.Task{}, leaving: map[string]int{}}
	c := p.config()
	for _, s := range p.withWaitingSlots() {
		current, old := s.split(p.service.Revision)
		switch {
		case current == nil || current.over():
		case old == nil:
			in.busy = in.busy || p.placing.tookRoom(s, current) && p.progress.inFlight(s, current, c)
		case current.NodeID != "":
			in.leaving[old.NodeID]++
			if p.inPlaceOf(current, old) {
				in.add(old)
			}
		}
	}
	return in
}

func (in *inPlace) add(old *task) {
	in.replaced[old.NodeID] = append(in.replaced[old.NodeID], old.Task)
	in.busy = true
}

// placeInstead places a new task on the node of the task that it replaces, if it fits there once the old task
// is gone. chosen is the node that the scheduler found, or "" if it found none. With a limit of replicas per
// node, the old tasks fill the nodes and distort the scheduler's choice. A stop-first update therefore moves
// a slot to another node only if that spreads the service better.
func (pl *placer) placeInstead(p *planner, t *task, pin pin, chosen string) (spot placement, ok bool) {
	if t.OneOff != nil || t.Iteration != nil || p.sidecar() || isSidecar(&p.revision(t).Spec) || !p.updating() || pin.wait {
		return spot, false
	}
	startFirst := p.config().Order == swarm.UpdateOrderStartFirst
	if chosen != "" && (startFirst || pl.pass.Request().MaxPerNode == 0) {
		return spot, false
	}
	current, old := p.bySlot[keyOf(t.Task)].split(p.service.Revision)
	if current != t || old == nil || old.NodeID == "" {
		return spot, false
	}
	if pl.inPlace == nil {
		pl.inPlace = newInPlace(p)
	}
	in, nodes := pl.inPlace, pl.term.nodes
	q, allowed := pl.requestWith(pin)
	if allowed && !(startFirst && in.busy) && !pl.betterThanOwn(p, chosen, old.NodeID) {
		spot.nodeID = old.NodeID
		spot.generic, ok = nodes.PlaceInstead(q, t.Task, old.Task, in.replaced[old.NodeID])
	}
	if ok || chosen != "" {
		in.leaving[old.NodeID]++
	}
	if !ok {
		return placement{}, false
	}
	in.add(old)
	t.holdBack()
	if chosen != "" { // Start a new scheduling pass, because the current pass has counted the task on another node.
		pl.pass = nodes.Pass(pl.pass.Request())
	}
	return spot, true
}

// betterThanOwn reports whether a new task should go to the node that the scheduler chose rather than to the
// node of its old task.
func (pl *placer) betterThanOwn(p *planner, chosen, own string) bool {
	if chosen == "" {
		return false
	}
	afterUpdate := func(nodeID string) int { return pl.term.nodes.Wanted(p.serviceID, nodeID) - pl.inPlace.leaving[nodeID] }
	return chosen == own || pl.pass.Request().Avoid[own] > 0 || afterUpdate(chosen) < afterUpdate(own)
}

// requestWith returns the scheduling requirements of a task with volumes. ok is false if another task has
// chosen the home node for one of these volumes in this round and that choice is not stored yet.
func (pl *placer) requestWith(pin pin) (q scheduler.Request, ok bool) {
	if pin.awaitsChoice(pl.term.homesChosen) {
		return q, false
	}
	return pin.restrict(pl.term.leases.view, pl.pass.Request()), true
}

// tookRoom reports whether a slot's new task replaces a task that this update has stopped. A new task that
// already has a node always counts, because the old task's record may have been deleted.
func (p *placementView) tookRoom(s *slot, current *task) bool {
	return current.NodeID != "" || slices.ContainsFunc(s.tasks, func(t *task) bool {
		return !t.wanted() && t.Revision != current.Revision && !t.UpdatedAt.Before(p.periodStart(p.rollout.StartedAt))
	})
}
