package nodenet

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// Registrar runs on a manager and handles the requests in which nodes register their WireGuard keys (RegisterCall).
type Registrar struct {
	*Network
	Self swarm.Peer // Self is this manager, with its address inside the WireGuard network.
	// Leader returns the node ID and address of the current leader. Claim returns the raft term and a proof
	// of leadership that can be shown to other nodes, as in session.ServerConfig.
	Leader func() (nodeID, addr string, ok bool)
	Claim  func() (term uint64, claim []byte)
	// HasSession reports whether this manager is the leader and has a session with the given node.
	HasSession func(nodeID string) bool
	// Store saves a node's WireGuard key. It is called only while this manager is the leader.
	Store func(ctx context.Context, nodeID string, is clusterapi.UnderlayNode) error
}

// RegisterSelf stores this manager's own WireGuard key and endpoints. A restored manager must do so before it serves
// sessions. Otherwise it would send the lost machine's key and endpoints to the nodes, which could then not reach it.
func (m Registrar) RegisterSelf(ctx context.Context) error {
	if m.Network == nil {
		return nil
	}
	self, ok := m.keyAndEndpoints()
	if !ok {
		return nil
	}
	err := m.Store(ctx, m.Self.NodeID, self)
	if errdefs.IsPermissionDenied(err) {
		return nil // The recovered state is older than the WireGuard network.
	}
	return err
}

// Answer handles a node's registration. If this manager is the leader, it stores the node's WireGuard key for
// the whole cluster. If there is no leader, it accepts the key on this manager only.
func (m Registrar) Answer(ctx context.Context, nodeID string, is clusterapi.UnderlayNode) (Registration, error) {
	if m.Network == nil || !m.View().On() {
		return Registration{}, errdefs.ErrUnavailable.WithMessage("this manager is not in a WireGuard network")
	}
	// A failed manager may come back with the same node ID as the manager that was restored in its place.
	if p, _ := m.View().Peer(nodeID); nodeID == m.Self.NodeID || !slices.Contains(p.Keys, is.Key) && m.HasSession(nodeID) {
		return Registration{}, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("node %s is already connected", nodeID))
	}
	var out Registration
	if id, addr, ok := m.Leader(); ok {
		out.Leader = swarm.Peer{NodeID: id, Addr: addr}
	}
	switch out.Leader.NodeID {
	case "":
		m.introduce(nodeID, is.Key)
	case m.Self.NodeID:
		if err := m.Store(ctx, nodeID, is); err != nil {
			return Registration{}, err
		}
		out.Term, out.Claim = m.Claim()
	}
	inside, _ := netip.ParseAddrPort(m.Self.Addr) // The address was validated when it was loaded.
	m.mu.Lock()
	defer m.mu.Unlock()
	// This manager's copy of the cluster state may still be empty.
	if _, known := m.view.Peer(nodeID); !known && out.Leader.NodeID != m.Self.NodeID {
		return Registration{}, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("manager %s does not know node %s", m.Self.NodeID, nodeID))
	}
	out.Position = m.view.Position
	out.Relays = []api.UnderlayPeer{{
		NodeID: m.Self.NodeID, NodeUnderlay: api.NodeUnderlay{Addr: m.view.Addr, Endpoints: m.endpoints}, Port: inside.Port(),
		Keys: []string{m.private.PublicKey().String()}, Manager: true, Relay: true,
	}}
	for _, p := range m.view.Peers {
		if p.Relay {
			out.Relays = append(out.Relays, p)
		}
	}
	return out, nil
}
