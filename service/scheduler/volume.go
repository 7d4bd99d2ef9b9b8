package scheduler

import (
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Volume says that a task mounts volumes with a home. If one of them has data, it decides the node.
type Volume struct {
	Name         string
	NodeID, Node string // "" while any node may become the home
}

// accepts reports whether a node has the data, or can get it.
func (f Volume) accepts(n *node) bool {
	return f.NodeID == n.ID || f.NodeID == "" && slices.Contains(n.Features, api.FeatureVolumes)
}

func (f Volume) refusal(r refused) string {
	if f.NodeID == "" {
		return "shoal is too old for volumes with a home" + r.on() + ": upgrade it"
	}
	return fmt.Sprintf("volume %s is on node %s", f.Name, f.Node)
}

// Request returns what the pass places tasks for.
func (p *Pass) Request() Request { return p.req }

// PlaceWithVolume is like Place for a request with a Volume. Each slot may have another, so there is no
// pass for all tasks.
func (s *State) PlaceWithVolume(q Request, t *api.Task) (nodeID string, got []swarm.GenericResource, err error) {
	if q.Volume.NodeID == "" {
		return s.Pass(q).Place(t)
	}
	if why := s.refusalAtHome(q); why != "" {
		return "", nil, errors.New(why)
	}
	return q.Volume.NodeID, (&Pass{state: s, req: q}).give(t, s.nodes[q.Volume.NodeID]), nil
}

// RefusalWithVolume returns why the home of a volume would not take a task if another were gone; "" if it would.
func (s *State) RefusalWithVolume(q Request, gone *api.Task) string {
	if l, counted := s.loads[gone.ID]; counted {
		s.shift(l, -1)
		defer s.shift(l, 1)
	}
	return s.refusalAtHome(q)
}

// refusalAtHome is Refusal for a request whose volume decides the node. What others lack is of no interest.
func (s *State) refusalAtHome(q Request) string {
	why := s.RefusalAt(q, q.Volume.NodeID)
	if why == "" {
		return ""
	}
	return fmt.Sprintf("%s (%s: %s)", NoSuitableNode, q.Volume.refusal(refused{}), why)
}

// RefusalAt returns why a node would not take one more task; "" if it would.
func (s *State) RefusalAt(q Request, nodeID string) string {
	n, ok := s.nodes[nodeID]
	if !ok {
		return "not in the swarm any more"
	}
	filters, _ := q.filters()
	return firstRefusal(filters, n)
}
