package cluster

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
)

// Admit decides whether to accept a connection from a peer. It rejects removed nodes, and for raft it also
// rejects nodes that are not managers. A worker has no node list, so it rejects only raft connections. It
// leaves HTTP to the access rules of each endpoint, and gossip to the member list. A manager without a quorum
// also accepts the unknown peers that it may need for a session; see isNeededForSession.
func (n *Node) Admit(id ca.Identity, protocol string) error {
	switch {
	case n.Raft == nil && protocol == ProtocolRaft:
		return fmt.Errorf("this node is not a manager: %w", errdefs.ErrPermissionDenied)
	case n.nodes == nil:
		return nil
	case protocol == ProtocolRaft:
		return n.admitToRaft(id)
	}
	err := n.RequireMember(id)
	if err != nil && isNeededForSession(id, protocol) && n.Raft.Quorum() == QuorumLost {
		return nil
	}
	return err
}

// RequireMember returns an error if this manager does not know a peer as a node of the cluster. It returns nil on
// a worker, and on a manager that has no cluster state yet.
func (n *Node) RequireMember(id ca.Identity) error {
	if n.nodes == nil {
		return nil
	}
	v := n.nodes.View()
	if v.Cluster() == nil {
		return nil // this manager has not received the cluster state yet
	}
	if _, known := v.Nodes.Get(id.NodeID); known {
		return nil
	}
	// Until a leader is known, the cluster state comes from the last snapshot, and a manager may have joined
	// since then. Check raft's configuration, which is up to date.
	if id.Role == ca.RoleManager && isRaftServer(n.Raft.Stats(), id.NodeID) {
		return nil
	}
	if n.hasJoinedAfter(v.Index, id.NodeID) {
		return nil
	}
	return errRemoved
}

// hasJoinedAfter reports whether a manager without a leader knows a node from a state that is newer than a raft index.
// A worker that is refused as removed would serve nothing after a reboot without a quorum.
func (n *Node) hasJoinedAfter(index uint64, nodeID string) bool {
	if n.lastState == nil {
		return false
	}
	last := n.lastState()
	leader, _ := n.Raft.Leader()
	return leader == "" && last != nil && last.Index > index && last.Knows(nodeID)
}

// isNeededForSession reports whether a connection may be part of a session with the leader. A manager that was
// demoted during an outage receives no more log entries, and learns of its demotion only through a session. Its old
// state cannot tell a new peer from a removed peer, so it accepts these connections as a worker does.
func isNeededForSession(id ca.Identity, protocol string) bool {
	if protocol == ProtocolCarry {
		return true // Any node can be a relay. The handler accepts only the peers of the WireGuard network.
	}
	return id.Role == ca.RoleManager && (protocol == ProtocolHTTP || protocol == ProtocolUpgrade)
}

var (
	errRemoved = api.WithCode(fmt.Errorf("it was removed from the cluster: %w", errdefs.ErrPermissionDenied), api.ReasonNodeRemoved)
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
