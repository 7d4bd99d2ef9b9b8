package session

import (
	"hash/fnv"
	"math/bits"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// In a large cluster, a node does not know every task behind the published ports of a large service, because
// the cost of telling every node about every task would grow quadratically with the cluster size. A node
// through which clients connect to such a service knows all of the service's tasks and balances its clients
// evenly across them. Every other node knows only a subset of the tasks, which is enough to serve the first
// clients that arrive.
//
// A task's subset is derived from its slot, so that different leaders choose nearly the same subsets. While a
// task is serving, a leader only ever enlarges the task's subset, because connections may be open. A new
// leader may choose a smaller subset if the cluster or the service has grown, and first asks all nodes which
// services their clients use.

// ManyNodes is the cluster size at which nodes start telling the leader which services clients reach through
// them. In a smaller cluster, nodes report AnyService.
const ManyNodes = 64

// AnyService is a wildcard for all services in a node's list of services that have clients. A node reports it
// when the node cannot tell which services its clients use.
const AnyService = "*"

var (
	// subsetNodes is the cluster size at which nodes start receiving only subsets of backends. At that size,
	// all nodes have already reported to the leader which services their clients use.
	subsetNodes = 2 * ManyNodes
	// knownToAll is the number of a service's backends that every node knows, even if the service has more.
	// Each time the size of the service doubles, a node learns an additional quarter of this number.
	knownToAll = 256
)

// subset describes which nodes are told about a load balancer backend. The zero value means all nodes.
type subset struct {
	service string
	task    string
	// home is the node that runs the backend, which is always told about it. It is empty for an entry that is
	// only a route.
	home string
	hash uint32
	// level determines the size of the subset: one in 2^level nodes knows the backend.
	level uint8
	// finishing is true for the route to a task that is no longer a backend but may still have open connections.
	finishing bool
}

func subsetOf(t *api.Task, level uint8) subset {
	return subset{service: t.ServiceID, task: t.ID, home: t.NodeID, hash: subsetHash(t.ID), level: level}
}

// subsetLevel returns the subset level of a task, given the current or desired number of backends of its
// service and the number of nodes.
func subsetLevel(t *api.Task, backends, nodes int) uint8 {
	if nodes < subsetNodes {
		return 0
	}
	rank := t.Slot
	if rank == 0 { // The task has no slot because it is tied to its node, so derive a rank from the node ID.
		rank = int(subsetHash(t.NodeID) % (1 << bits.Len(uint(nodes))))
	}
	return min(levelOfRank(rank), highestLevel(backends))
}

// levelOfRank determines how many nodes are told about the task at the given 1-based position within its
// service. It returns a level n, which means that one in 2^n nodes knows the task.
func levelOfRank(rank int) uint8 {
	if rank <= knownToAll {
		return 0
	}
	return uint8(bits.Len(uint((rank-1)/knownToAll))) + 1
}

// highestLevel returns the highest subset level at which each node still knows enough backends, namely a
// quarter of knownToAll. This cap is needed because tasks with arbitrarily high slot numbers may remain after
// a service is scaled down.
func highestLevel(backends int) uint8 {
	if backends <= knownToAll {
		return 0
	}
	return uint8(bits.Len(uint(4*backends/knownToAll))) - 1
}

// subsetHash hashes a task ID or node ID in order to distribute tasks and nodes across the subsets.
func subsetHash(id string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id))
	n := h.Sum32()
	return n ^ n>>15 // Mix the high bits into the low bits, because only the low bits select the subset.
}

// knows reports whether the node belongs to the subset of nodes that are told about a backend. Nodes that are
// on another of the service's networks know all of its backends; see endpointChange.
func (r *reader) knows(i *item) bool {
	return r.in(i.hash, i.level) || r.reachable(i.service) || i.home != "" && i.home == r.home
}

// reachable reports whether clients connect to the service through this node.
func (r *reader) reachable(service string) bool { return r.clients[service] || r.clients[AnyService] }

// in reports whether the node is among the nodes that are told about a load balancer backend with the given
// hash. At level n, one in 2^n nodes is told.
func (r *reader) in(hash uint32, level uint8) bool { return (hash^r.group)&(1<<level-1) == 0 }

// groupAt returns the low bits of the node's hash, which select the subset of load balancer backends that the
// node is told about. The journal entry (round) at determines how many bits are used.
func (r *reader) groupAt(at *round) uint32 { return r.group & (1<<at.level - 1) }

// largeClients filters the given large services down to the services that clients connect to through this node.
func (r *reader) largeClients(large []string) []string {
	if len(r.clients) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(large), func(id string) bool { return !r.reachable(id) })
}
