package cluster

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/ca"
)

// Admit refuses removed nodes, and on raft also nodes that are not managers. A
// worker only knows that it is not a manager: it leaves HTTP to the rules of its
// endpoints, and gossip to its member list.
func (n *Node) Admit(id ca.Identity, protocol string) error {
	switch {
	case n.Raft == nil && protocol == ProtocolRaft:
		return fmt.Errorf("this node is not a manager: %w", errdefs.ErrPermissionDenied)
	case n.nodes == nil:
		return nil
	case protocol == ProtocolRaft:
		return n.admitToRaft(id)
	}
	v := n.nodes.View()
	if v.Cluster() == nil {
		return nil // no state received yet
	}
	if _, known := v.Nodes.Get(id.NodeID); known {
		return nil
	}
	// Until a leader is known, the state is that of the last snapshot, and a
	// manager may have joined since. Raft's configuration is up to date.
	if id.Role == ca.RoleManager && serves(n.Raft.Stats(), id.NodeID) {
		return nil
	}
	return errRemoved
}

var (
	errRemoved = fmt.Errorf("it was removed from the cluster: %w", errdefs.ErrPermissionDenied)
	errDemoted = fmt.Errorf("it is not a manager any more: %w", errdefs.ErrPermissionDenied)
)

// admitToRaft decides which nodes may send raft messages. Raft itself authenticates
// no peer: it accepts any node with a higher term as its leader, and drops its own
// log for that leader's.
func (n *Node) admitToRaft(id ca.Identity) error {
	node, known := n.nodes.Node(id.NodeID)
	if known && node.Role == swarm.NodeRoleManager && n.Raft.Replayed() {
		return nil // raft here may not have received yet that the node is a server
	}
	st := n.Raft.Stats()
	if serves(st, id.NodeID) {
		return nil
	}
	// While this manager was away, all the others may have been replaced by
	// managers that it does not know. If it refused their leader, it could never
	// catch up. Such managers were admitted after the end of this manager's log. A
	// node that was admitted earlier, and is neither a server nor a manager, was
	// removed.
	if led := st.LeaderID != "" && st.LeaderID != id.NodeID; !led && id.Since >= st.LastIndex {
		return nil
	}
	if known {
		return errDemoted
	}
	return errRemoved
}

// serves reports whether a node is one of raft's servers.
func serves(st Stats, nodeID string) bool {
	return slices.ContainsFunc(st.Servers, func(s Server) bool { return s.NodeID == nodeID })
}
