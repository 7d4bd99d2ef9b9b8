package scheduler

import (
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Volume is the scheduling requirement of a task that mounts volumes with a home node. If one of the volumes
// has data, its home node determines the task's node.
type Volume struct {
	Name         string
	NodeID, Node string // the ID and name of the home node; "" if any node may still become the home node
}

// accepts reports whether a node is the volume's home node or can become it.
func (f Volume) accepts(n *node) bool {
	return f.NodeID == n.ID || f.NodeID == ""
}

func (f Volume) refusal(refused) string {
	return fmt.Sprintf("volume %s is on node %s", f.Name, f.Node)
}

// Request returns the request that the pass places tasks for.
func (p *Pass) Request() Request { return p.req }

// PlaceWithVolume is like Pass.Place, but for a request with a Volume. It does not use a shared pass, because
// each slot may have a different volume.
func (s *State) PlaceWithVolume(q Request, t *api.Task) (nodeID string, got []swarm.GenericResource, err error) {
	if q.Volume.NodeID == "" {
		return s.Pass(q).Place(t)
	}
	if why := s.refusalAtHome(q); why != "" {
		return "", nil, api.WithReason(errors.New(why), api.Reason{Code: api.ReasonNoSuitableNode, Volume: true})
	}
	return q.Volume.NodeID, (&Pass{state: s, req: q}).give(t, s.nodes[q.Volume.NodeID]), nil
}

// RefusalWithVolume returns the reason why a volume's home node (primary) would not accept a new task, even
// after the task in the parameter gone has been removed. It returns "" if the node would accept the task.
func (s *State) RefusalWithVolume(q Request, gone *api.Task) string {
	if l, counted := s.loads[gone.ID]; counted {
		s.shift(l, -1)
		defer s.shift(l, 1)
	}
	return s.refusalAtHome(q)
}

// refusalAtHome is like Refusal, but for a request whose volume determines the node. It checks only the
// volume's home node.
func (s *State) refusalAtHome(q Request) string {
	why := s.RefusalAt(q, q.Volume.NodeID)
	if why == "" {
		return ""
	}
	return fmt.Sprintf("%s (%s: %s)", NoSuitableNode, q.Volume.refusal(refused{}), why)
}

// RefusalAt returns the reason why a specific node would not accept one more task, or "" if it would.
func (s *State) RefusalAt(q Request, nodeID string) string {
	n, ok := s.nodes[nodeID]
	if !ok {
		return "not in the swarm any more"
	}
	filters, _ := q.filters()
	return firstRefusal(filters, n)
}
