package session

import (
	"hash/fnv"
	"math/bits"
	"slices"

	"shoal/internal/api"
)

// In a large cluster, a node does not know every task behind the published ports of a large
// service: telling all nodes of each would cost by the square of the cluster's size. A node
// that clients use for such a service knows all of its tasks, and spreads its clients evenly
// over them. Any other knows a subset, for the first clients that come: it is enough that
// these find a task.
//
// The subset of a task follows from its slot, so that all leaders choose nearly the same. While
// a task serves, its leader only ever enlarges it: connections may be open. A new leader may
// choose a smaller one if the cluster or the service has grown, and asks all nodes for their
// clients first.

// ManyNodes is the number of nodes from which on these tell the leader which services clients
// reach through them. In a smaller cluster, they say AnyService.
const ManyNodes = 64

// AnyService stands for all services among those that have clients: a node cannot tell which.
const AnyService = "*"

var (
	// subsetNodes is the number of nodes from which on there are subsets: the leader has heard
	// from all nodes by then.
	subsetNodes = 2 * ManyNodes
	// knownToAll is how many backends of a service every node knows, if there are more. Each
	// time that the service doubles, a node knows a quarter of that more.
	knownToAll = 256
)

// subset says which nodes know a backend. The zero subset is all.
type subset struct {
	service string
	task    string
	home    string // the backend's node, which always knows it; "" for a route
	hash    uint32
	// level is how often the nodes are halved: one in 2^level knows the backend.
	level uint8
	// finishing is set for the route to a task that is no backend any more.
	finishing bool
}

func subsetOf(t *api.Task, level uint8) subset {
	return subset{service: t.ServiceID, task: t.ID, home: t.NodeID, hash: subsetHash(t.ID), level: level}
}

// subsetLevel returns the level of a task of a service that has, or is to have, a number of
// backends.
func subsetLevel(t *api.Task, backends, nodes int) uint8 {
	if nodes < subsetNodes {
		return 0
	}
	rank := t.Slot
	if rank == 0 { // tied to its node
		rank = int(subsetHash(t.NodeID) % (1 << bits.Len(uint(nodes))))
	}
	return min(levelOfRank(rank), highestLevel(backends))
}

// levelOfRank returns the level of a task that has so many before it, itself included.
func levelOfRank(rank int) uint8 {
	if rank <= knownToAll {
		return 0
	}
	return uint8(bits.Len(uint((rank-1)/knownToAll))) + 1
}

// highestLevel returns the highest level that leaves nodes enough backends to know, a quarter
// of knownToAll: when a service shrinks, tasks with slots of any number may be left.
func highestLevel(backends int) uint8 {
	if backends <= knownToAll {
		return 0
	}
	return uint8(bits.Len(uint(4*backends/knownToAll))) - 1
}

// subsetHash spreads tasks and nodes over the subsets.
func subsetHash(id string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id))
	n := h.Sum32()
	return n ^ n>>15 // the low bits count
}

// knows reports whether a node is in the subset of a backend. Those on another network of
// the service know all of its backends; see endpointChange.
func (r *reader) knows(i *item) bool {
	return r.in(i.hash, i.level) || r.reachable(i.service) || i.home != "" && i.home == r.home
}

// reachable reports whether clients reach a service through the node.
func (r *reader) reachable(service string) bool { return r.clients[service] || r.clients[AnyService] }

// in reports whether a node is in a subset.
func (r *reader) in(hash uint32, level uint8) bool { return (hash^r.group)&(1<<level-1) == 0 }

// groupAt returns as much of a node's group as makes a difference in a round.
func (r *reader) groupAt(at *round) uint32 { return r.group & (1<<at.level - 1) }

// largeClients returns those large services that clients reach through the node.
func (r *reader) largeClients(large []string) []string {
	if len(r.clients) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(large), func(id string) bool { return !r.reachable(id) })
}
