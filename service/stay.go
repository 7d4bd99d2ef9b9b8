package service

import (
	"fmt"
	"slices"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// A task with api.StayLabel is likely to run on while its node is DOWN, so it keeps its slot, and
// with it its addresses. Updates leave it out; when its node is back it is outdated, which begins
// another update.

// stays reports whether a task waits for its node, which is DOWN. Whatever would take it off a
// working node ends that: draining, its constraints, its volumes.
func (p *planner) stays(t *task) bool {
	n := p.node(t.NodeID)
	return p.nodeLost(t) && api.StaysOnDownNode(t.Task, p.service, p.revisions[t.Revision], n) &&
		scheduler.Eligible(n, p.request(t.Revision)) && p.withData(t)
}

// staying reports whether a slot has a task that stays.
func (p *planner) staying(s *slot) bool { return slices.ContainsFunc(s.tasks, p.stays) }

// cancelReplacements stops the tasks that were about to replace one that stays, in an update or a move.
func (p *planner) cancelReplacements(s *slot) {
	if len(s.tasks) < 2 || !p.staying(s) {
		return
	}
	for _, t := range s.wanted() {
		if !t.running() {
			t.stop()
		}
	}
}

// postponed counts the tasks that stay, and that an update has to replace later.
func (p *planner) postponed() (n int) {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.Revision != p.service.Revision && p.stays(t) {
				n++
			}
		}
	}
	return n
}

// postponedMessage ends the message of a finished update.
func postponedMessage(tasks int) string {
	switch tasks {
	case 0:
		return ""
	case 1:
		return "; 1 task follows when its node is back"
	}
	return fmt.Sprintf("; %d tasks follow when their nodes are back", tasks)
}
