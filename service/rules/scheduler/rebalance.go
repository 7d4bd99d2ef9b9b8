package scheduler

import (
	"cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Tasks returns how many tasks a node has.
func (s *State) Tasks(nodeID string) int {
	if n, ok := s.nodes[nodeID]; ok {
		return n.tasks
	}
	return 0
}

// BetterNode looks for a node that is strictly better for a task than its current node. If it finds such a
// node, it records the task there. r is the task's revision.
func (s *State) BetterNode(q Request, t *api.Task, r *api.Revision) (nodeID string, better bool) {
	from, known := s.nodes[t.NodeID]
	if !known || !s.RemoveTask(t.ID) {
		return "", false
	}
	before := s.standing(&q, from)
	nodeID, got, err := s.Pass(q).Place(t)
	if err == nil && nodeID != from.ID {
		to := s.nodes[nodeID]
		s.RemoveTask(t.ID) // Remove the task, so that both nodes are compared without it.
		if s.standing(&q, to).betterThan(before) {
			moved := api.Clone(t)
			moved.NodeID, moved.Generic = nodeID, got
			s.SetTask(moved, r)
			return nodeID, true
		}
	}
	s.SetTask(t, r)
	return "", false
}

// score rates a node as the place for one more task. It compares the number of the service's tasks in the
// node's spread groups, outermost group first, then the number of the service's tasks on the node, and then
// the node's total number of tasks. Anti-affinity comes before all of these, and api.NearLabel after the spread groups.
type score struct {
	groups            []int
	values            []string
	mine, overall     int
	hasMember, isNear bool
}

func (s *State) standing(q *Request, n *node) score {
	st := score{mine: n.services[q.ServiceID], overall: n.tasks, isNear: q.isNear(n)}
	used := s.services[q.ServiceID]
	if q.Apart != nil {
		st.hasMember, used = !q.Apart.accepts(n), s.nodes
	}
	for _, descriptor := range q.Spread {
		st.values = append(st.values, property(n.Node, descriptor))
	}
	for depth := range q.Spread {
		size := 0
		for _, other := range used {
			if sameGroup(q.Spread[:depth+1], n, other) {
				size += q.tasksOn(other)
			}
		}
		st.groups = append(st.groups, size)
	}
	return st
}

func sameGroup(labels []string, a, b *node) bool {
	for _, l := range labels {
		if property(a.Node, l) != property(b.Node, l) {
			return false
		}
	}
	return true
}

// betterThan reports whether score a is strictly better than b, so that no task moves to an equally good
// node. If the nodes are in different spread groups, only the groups are compared.
func (a score) betterThan(b score) bool {
	if a.hasMember != b.hasMember {
		return b.hasMember
	}
	for i := range a.groups {
		if a.values[i] != b.values[i] {
			return a.groups[i] < b.groups[i] || a.groups[i] == b.groups[i] && a.isNear && !b.isNear
		}
	}
	if a.isNear != b.isNear {
		return a.isNear
	}
	return cmp.Or(cmp.Compare(a.mine, b.mine), cmp.Compare(a.overall, b.overall)) < 0
}
