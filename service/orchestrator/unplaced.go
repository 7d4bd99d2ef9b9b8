package orchestrator

import "slices"

// A replica that had no node before an update neither blocks nor fails it. The rollout records only how many there were,
// because a waiting replica can take the room of another one.

// recordUnplaced counts the outdated tasks without a node, before the update replaces them.
func (p *rolloutPlanner) recordUnplaced(filled []*slot) {
	unplaced, hasNode := 0, p.settled.count() > 0
	for _, s := range filled {
		if t, old := s.split(p.service.Revision); t == nil && p.unschedulable(old) {
			unplaced++
		}
		hasNode = hasNode || slices.ContainsFunc(s.wanted(), func(t *task) bool { return t.NodeID != "" })
	}
	if hasNode { // Some replica must show that the new revision works.
		p.allowUnplaced(unplaced)
	}
}

func (p *rolloutPlanner) allowUnplaced(replicas int) {
	if r := *p.rollout; replicas > r.Unplaced {
		r.Unplaced = replicas
		p.setRollout(r)
	}
}

// withoutUnplaced removes the slots without a node, if there are no more of them than before the update.
func (p *serviceView) withoutUnplaced(filled []*slot) []*slot {
	if p.rollout.Unplaced == 0 {
		return filled
	}
	others := slices.DeleteFunc(slices.Clone(filled), p.isUnplaced)
	if len(filled)-len(others) > p.rollout.Unplaced || len(others)+p.settled.count() == 0 {
		return filled
	}
	return others
}

// isUnplaced reports whether a slot has only a new task, which no node accepts.
func (p *serviceView) isUnplaced(s *slot) bool {
	t, old := s.split(p.service.Revision)
	return t != nil && old == nil && p.unschedulable(t)
}
