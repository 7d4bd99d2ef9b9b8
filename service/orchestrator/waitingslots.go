package orchestrator

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// An update with a high parallelism replaces thousands of tasks at a time, and each report of a node causes a plan.
// Most of these slots only wait for a node to prepare, stop or start a task. They count as settled, so that a plan
// examines just the slots that the report is about.

// waitsForNode reports whether an update is replacing the task of a slot, and nothing but a change of the slot's tasks,
// of their nodes or of the service can make it go on. Slots with timers, failures or volumes never qualify.
func (p *settleView) waitsForNode(s *slot) bool {
	current, old := s.split(p.service.Revision)
	if current == nil || !api.Before(current.Status.State, swarm.TaskStateRunning) || !p.updating() {
		return false
	}
	if len(p.namesakes) > 0 { // The task waits for the lease of a removed service, whose end changes nothing in this slot.
		return false
	}
	if current.Attempts > 0 || current.Passed || current.StartBy != nil || !current.NotBefore.IsZero() || current.awaitsHealth() {
		return false
	}
	if old != nil {
		// Whether such a task may start depends on the resources that other tasks leave on its node.
		waitsForRoom := current.DesiredState == swarm.TaskStateReady && p.config().Order == swarm.UpdateOrderStartFirst
		if waitsForRoom || !old.serves() {
			return false
		}
	}
	for _, t := range s.tasks {
		if p.keepsSlotOpen(t) || t.outgoing || t.Leave || t.MayResume() || !t.over() && !p.dependsOnlyOnNode(t) {
			return false
		}
	}
	return true
}

// dependsOnlyOnNode reports whether a task is on a ready node, and mounts nothing.
func (p *settleView) dependsOnlyOnNode(t *task) bool {
	if n := p.node(t.NodeID); n == nil || n.Status.State != swarm.NodeStateReady {
		return false
	}
	return len(specs.MountsOf(&p.service.Spec)) == 0 && len(specs.MountsOf(&p.revision(t).Spec)) == 0
}

// addWaiting records that a settled slot waits for a node.
func (s *settledSlots) addWaiting(one *slot, target string) {
	s.waiting[one.slotKey] = one
	if _, old := one.split(target); old != nil {
		s.leaving[old.NodeID]++
	}
}

// removeWaiting undoes addWaiting. It does nothing for other slots.
func (s *settledSlots) removeWaiting(k slotKey, target string) {
	one, ok := s.waiting[k]
	if !ok {
		return
	}
	delete(s.waiting, k)
	if _, old := one.split(target); old != nil {
		s.leaving[old.NodeID]--
		if s.leaving[old.NodeID] == 0 {
			delete(s.leaving, old.NodeID)
		}
	}
}

// inFlight returns how many settled slots count against the parallelism of the update.
func (s *settledSlots) inFlight() int {
	if s == nil {
		return 0
	}
	return len(s.waiting)
}

// withWaitingSlots returns the slots of the plan, and the settled slots that wait for a node. The caller must not
// change them.
func (p *serviceView) withWaitingSlots() []*slot {
	if p.settled.inFlight() == 0 {
		return p.slots
	}
	return slices.AppendSeq(slices.Clone(p.slots), maps.Values(p.settled.waiting))
}
