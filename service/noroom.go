package service

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// An update may find no node for its new tasks: because none accepts them, or because
// the old tasks still have what the new ones need.

// keepOld reports whether a task due for replacement keeps running: it serves, and no
// node could take its replacement, even without the old task. The replacement waits
// with the reason, and once a node accepts it, the update order applies again. The
// constraints may be a mistake, or the node may still join: in neither case should the
// service lose both tasks.
func (p *planner) keepOld(old *task) bool {
	r, ok := p.revisions[p.service.Revision]
	return ok && p.takes != nil && old.serves() && !p.nodeLost(old) && p.takes(r, old.Task) != ""
}

// blockedByOld reports whether a task must not run yet because keepOld keeps the one
// that it replaces: the update order allows only one at a time.
func (p *planner) blockedByOld(s *slot, t *task) bool {
	return p.config().Order != swarm.UpdateOrderStartFirst && slices.ContainsFunc(s.tasks, func(o *task) bool {
		return o.wanted() && o.Revision != t.Revision && o.serves() && !p.nodeLost(o) && !p.besideRun(t, o)
	})
}

// noNode begins the part of an update's message that says why it waits for a node.
const noNode = "; it waits for a node: "

// tellWaiting adds to the update's message why a task has no node, unless something else
// is on its way: that may make room.
func (p *planner) tellWaiting(filled []*slot) {
	if p.starting() {
		return // starting ends without tasks that find no room
	}
	why := ""
	for _, s := range filled {
		t, old := s.split(p.service.Revision)
		if t == nil {
			continue
		}
		if p.starts(s, t) || old != nil && p.unschedulable(t) && p.inTheWay(old) {
			why = ""
			break
		}
		if p.unschedulable(t) && why == "" {
			why = noNode + t.Status.Err
		}
	}
	st := *p.service.UpdateStatus
	st.Message, _, _ = strings.Cut(st.Message, noNode)
	if st.Message += why; st.Message != p.service.UpdateStatus.Message {
		p.edit().UpdateStatus = &st
	}
}

// starts reports whether a slot's new task is about to run, or waits for the old one to
// end. One that has failed says nothing about the others.
func (p *planner) starts(s *slot, t *task) bool {
	return !p.failed(s) && (t.NodeID != "" && !t.running() && !t.over() || slices.ContainsFunc(s.tasks, p.stopping))
}

// inTheWay reports whether a start-first update waits for nothing but the old task: its
// node would take the new one in its place, and no node takes both.
func (p *planner) inTheWay(old *task) bool {
	r, ok := p.revisions[p.service.Revision]
	return ok && p.takes != nil && p.config().Order == swarm.UpdateOrderStartFirst && p.takes(r, old.Task) == "" &&
		p.takes(r, &api.Task{NodeID: old.NodeID, Slot: old.Slot, Home: old.Home}) != ""
}

// makeRoom stops an old task that is in the way of its replacement: one at a time,
// whatever the parallelism, because start-first means that none should be missing.
func (p *planner) makeRoom(filled []*slot, c swarm.UpdateConfig) {
	if c.Order != swarm.UpdateOrderStartFirst {
		return
	}
	var first *task
	for _, s := range filled {
		current, old := s.split(p.service.Revision)
		switch {
		case current == nil:
		case old == nil && p.tookRoom(s, current) && p.inFlight(s, current, c):
			return // the last one that was stopped is not replaced yet
		case old != nil && first == nil && p.unschedulable(current) && p.inTheWay(old):
			first = old
		}
	}
	if first != nil {
		first.stop()
	}
}

// tookRoom reports whether a slot's new task follows one that this update stopped. It
// may have got its node already, and the old task's record may be deleted.
func (p *planner) tookRoom(s *slot, current *task) bool {
	return current.NodeID != "" || slices.ContainsFunc(s.tasks, func(t *task) bool {
		return !t.wanted() && t.Revision != current.Revision && !t.UpdatedAt.Before(*p.service.UpdateStatus.StartedAt)
	})
}
