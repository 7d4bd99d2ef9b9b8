package cluster

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/ca"
)

// Admit decides whether to accept a connection from a peer. It rejects removed nodes, and for raft it also
// rejects nodes that are not managers. A worker has no node list, so it rejects only raft connections. It
// leaves HTTP to the access rules of each endpoint, and gossip to the member list.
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
		return nil // this manager has not received the cluster state yet
	}
	if _, known := v.Nodes.Get(id.NodeID); known {
		return nil
	}
	if id.Role == ca.RoleManager && isNewerManager(id, n.Raft.Stats(), v.Index) {
		return nil
	}
	return errRemoved
}

// isNewerManager reports whether a manager that is missing from this manager's cluster state has joined after
// that state. stateIndex is the raft index of the state.
func isNewerManager(id ca.Identity, st Stats, stateIndex uint64) bool {
	// Until a leader is known, the cluster state comes from the last snapshot. Raft's configuration is as new as
	// the log.
	if isRaftServer(st, id.NodeID) {
		return true
	}
	// A manager that was demoted during an outage receives no more log entries. It learns of its demotion only
	// through a session with the leader, which may have joined since. A node whose removal is part of the state
	// got its certificate at a lower index.
	return st.LeaderID == "" && id.Since >= stateIndex
}

var (
	errRemoved = fmt.Errorf("it was removed from the cluster: %w", errdefs.ErrPermissionDenied)
	errDemoted = fmt.Errorf("the node is not a manager any more: %w", errdefs.ErrPermissionDenied)
)

// admitToRaft decides which nodes may send raft messages. Raft itself does not authenticate peers: it accepts
// any node with a higher term as its leader, and replaces its own log with that leader's log.
func (n *Node) admitToRaft(id ca.Identity) error {
	node, known := n.nodes.Node(id.NodeID)
	if known && node.Role == swarm.NodeRoleManager && n.Raft.Replayed() {
		return nil // the local raft configuration may not list the new manager yet
	}
	st := n.Raft.Stats()
	if isRaftServer(st, id.NodeID) {
		return nil
	}
	// While this manager was down, all other managers may have been replaced by new managers that it does not
	// know. If it rejected their leader, it could never catch up. Such managers joined after the last entry
	// in this manager's log. A node that joined earlier, and is neither a raft server nor a manager, has been
	// removed.
	if led := st.LeaderID != "" && st.LeaderID != id.NodeID; !led && id.Since >= st.LastIndex {
		return nil
	}
	if known {
		return errDemoted
	}
	return errRemoved
}

// isRaftServer reports whether a node is a server in the raft configuration.
func isRaftServer(st Stats, nodeID string) bool {
	return slices.ContainsFunc(st.Servers, func(s Server) bool { return s.NodeID == nodeID })
}
