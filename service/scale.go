package service

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// scale opens or removes slots until there are as many as replicas.
func (p *planner) scale() {
	want, filled := p.replicas(), p.filled()
	missing := want - len(filled) - p.settled.count()
	if missing == 0 {
		return
	}
	if p.settled.count() > 0 && (missing < 0 || p.paused() || p.starting() || !p.settled.consecutive(p.slots)) {
		p.needsAll = true // the settled slots decide, or their numbers are not known
		return
	}
	if missing < 0 {
		p.closeSlots(p.slotsToRemove(filled, -missing))
		return
	}
	open := min(missing, p.slotsToOpen(), p.atOnce)
	p.closed = open < missing
	if open == 0 {
		return
	}
	revision := p.revisionToAdd()
	// With ascending IDs, tasks that are written together are neighbors in the store.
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

// slotsToRemove chooses the slots to remove: first those that do not run, then those on
// the nodes with most tasks of the service, and of these the newest. Those that stay on a node that
// is DOWN come last: they may be all that its clients have. If each has data of its own, the highest
// are removed: which data is in use must follow from the number of replicas.
func (p *planner) slotsToRemove(filled []*slot, n int) []*slot {
	type candidate struct {
		*slot
		running bool
		staying bool
		nth     int // counts the service's tasks on this node
	}
	slices.SortFunc(filled, func(a, b *slot) int { return cmp.Compare(a.number, b.number) })
	if p.hasSlotVolumes() {
		return filled[len(filled)-n:]
	}
	perNode := map[string]int{}
	var all []candidate
	for _, s := range filled {
		c := candidate{slot: s, staying: p.staying(s)}
		for _, t := range s.wanted() {
			if t.running() && !c.running {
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

// closeSlots removes slots that are not wanted any more, all but the attempts that
// failed: a service that crashes is often scaled down first, and looked into afterwards.
func (p *planner) closeSlots(slots []*slot) {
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

// removeSlots removes slots, with their history.
func (p *planner) removeSlots(slots []*slot) {
	for _, s := range slots {
		for _, t := range s.tasks {
			t.remove()
		}
	}
}

// remove ends a task, and has its record deleted then.
func (t *task) remove() {
	if t.DesiredState != swarm.TaskStateRemove {
		t.edit().DesiredState = swarm.TaskStateRemove
	}
}
