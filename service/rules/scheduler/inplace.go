package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// PlaceInstead places a task on the node of an old task, if the node would accept the task once the old task
// and the tasks in others are gone. Those tasks keep counting until they exit, so the node is overbooked in
// the meantime. The caller must not start the new task before the old task has exited.
func (s *State) PlaceInstead(q Request, t, old *api.Task, others []*api.Task) (got []swarm.GenericResource, ok bool) {
	if len(q.Generic) > 0 {
		others = nil // The task must not be given a named resource that belongs to a task that it does not wait for.
	}
	for _, gone := range append(slices.Clip(others), old) {
		if l, counted := s.loads[gone.ID]; counted {
			s.shift(l, -1)
			defer s.shift(l, 1)
		}
	}
	if s.RefusalAt(q, old.NodeID) != "" {
		return nil, false
	}
	return (&Pass{state: s, req: q}).give(t, s.nodes[old.NodeID]), true
}

// Wanted returns how many tasks of a service should be running on a node.
func (s *State) Wanted(serviceID, nodeID string) int {
	if n, ok := s.nodes[nodeID]; ok {
		return n.services[serviceID]
	}
	return 0
}

// Overbooked reports whether a task's node has also promised a resource that the task needs to other tasks.
// maxPerNode is the service's limit of tasks per node, or 0 for no limit.
func (s *State) Overbooked(taskID string, maxPerNode int) bool {
	l, ok := s.loads[taskID]
	if !ok {
		return false
	}
	n, uses := l.node, l.need
	switch {
	case uses.memory > 0 && n.freeMemory() < 0, uses.cpus > 0 && n.freeCPUs() < 0:
		return true
	case maxPerNode > 0 && n.services[uses.serviceID] > maxPerNode:
		return true
	}
	return slices.ContainsFunc(uses.ports, func(p Port) bool { return n.ports[p] > 1 }) || slices.ContainsFunc(uses.generic, n.overbooked)
}

// overbooked reports whether tasks use more of a generic resource than the node has.
func (n *node) overbooked(r swarm.GenericResource) bool {
	if r.NamedResourceSpec != nil {
		return n.generic.named[*r.NamedResourceSpec] > 1
	}
	kind := r.DiscreteResourceSpec.Kind
	left := -n.generic.amount[kind]
	for _, has := range n.Description.Resources.GenericResources {
		if d := has.DiscreteResourceSpec; d != nil && d.Kind == kind {
			left += d.Value
		}
	}
	return left < 0
}
