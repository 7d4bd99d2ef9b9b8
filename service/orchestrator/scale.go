package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// scalePlanner decides which slots a replicated or global service has.
type scalePlanner struct {
	*draft
	progress *rolloutView
}

// scale adds or removes slots until the number of slots equals the service's number of replicas.
func (p *scalePlanner) scale() {
	want, filled := p.replicas(), p.filled()
	missing := want - len(filled) - p.settled.count()
	if missing == 0 {
		return
	}
	if p.settled.count() > 0 && (missing < 0 || p.paused() || p.starting() || !p.settled.consecutive(p.slots)) {
		// Plan the service again with all its replica slots loaded. This plan skipped the unchanged slots,
		// but they affect the scaling decision, or their slot numbers are needed.
		p.needsAll = true
		return
	}
	if missing < 0 {
		p.closeSlots(p.slotsToRemove(filled, -missing))
		return
	}
	open := min(missing, p.progress.slotsToOpen(), p.atOnce)
	p.closed = open < missing
	if open == 0 {
		return
	}
	revision := p.progress.revisionToAdd()
	// Sort the IDs, so that tasks that are written together are stored next to each other.
	ids := make([]string, open)
	for i := range ids {
		ids[i] = p.newID()
	}
	slices.Sort(ids)
	add := func(n int) {
		if s := p.slot(slotKey{number: n}); len(ids) > 0 && len(s.wanted()) == 0 {
			p.createAs(ids[0], s, revision)
			ids = ids[1:]
		}
	}
	next := 1
	if p.settled.count() > 0 {
		for _, s := range slices.SortedFunc(slices.Values(p.slots), func(a, b *slot) int { return cmp.Compare(a.number, b.number) }) {
			add(s.number)
		}
		next = p.settled.highest + 1
	}
	for ; len(ids) > 0; next++ {
		add(next)
	}
}

// slotsToRemove chooses the slots to remove when a service is scaled down. Slots without a running task come
// first, then slots on the nodes with the most tasks of the service, and among those the newest. Slots whose
// task stays on a DOWN node come last, because such a task may be the only one that the clients of that node
// can reach. If each slot has its own volumes, the slots with the highest numbers are removed, so that the
// number of replicas determines which volumes are in use. The same holds for a Compose service without autoscaling,
// because other services may name its replicas by their numbers, unless that would remove all of its running tasks.
func (p *scalePlanner) slotsToRemove(filled []*slot, n int) []*slot {
	type candidate struct {
		*slot
		running bool
		staying bool
		nth     int // this is the nth running task of the service on its node
	}
	slices.SortFunc(filled, func(a, b *slot) int { return cmp.Compare(a.number, b.number) })
	labels := p.service.Spec.Labels
	hasReplicaNames := api.HasComposeRules(labels) && labels[api.AutoscaleLabel] == ""
	keepsRunningTask := slices.ContainsFunc(filled[:len(filled)-n], func(s *slot) bool {
		return slices.ContainsFunc(s.wanted(), (*task).inUse)
	})
	if hasReplicaNames && keepsRunningTask || hasSlotVolumes(p.service) || p.group != nil && p.group.slotVolumes {
		return filled[len(filled)-n:]
	}
	perNode := map[string]int{}
	var all []candidate
	for _, s := range filled {
		c := candidate{slot: s, staying: p.hasTaskOnDownNode(s)}
		for _, t := range s.wanted() {
			if t.inUse() && !c.running {
				c.running = true
				perNode[t.NodeID]++
				c.nth = perNode[t.NodeID]
			}
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(falseFirst(a.running, b.running), falseFirst(a.staying, b.staying), cmp.Compare(b.nth, a.nth), cmp.Compare(b.number, a.number))
	})
	var out []*slot
	for _, c := range all[:n] {
		out = append(out, c.slot)
	}
	return out
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// closeSlots removes the tasks of slots that are no longer needed, but keeps failed tasks in the task
// history. Users often scale down a crashing service first and investigate the failures afterwards.
func (p *draft) closeSlots(slots []*slot) {
	for _, s := range slots {
		for _, t := range s.tasks {
			switch {
			case !failedAttempt(t):
				t.remove()
			case t.wanted():
				t.stop()
			}
		}
	}
}

func failedAttempt(t *task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// removeSlots removes all tasks of the given slots, including their task history.
func (p *draft) removeSlots(slots []*slot) {
	for _, s := range slots {
		for _, t := range s.tasks {
			t.remove()
		}
	}
}

// remove marks a task for removal: the task is stopped, and its record is deleted afterwards.
func (t *task) remove() {
	if t.DesiredState != swarm.TaskStateRemove {
		t.edit().DesiredState = swarm.TaskStateRemove
	}
}
