package nodenet

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/clusterapi"
	"shoal/cluster/rpc"
	"shoal/internal/api"
)

// Registrar is a manager's end of PathRegister.
type Registrar struct {
	*Network
	Self swarm.Peer // this manager, with its address inside
	// Leader is rpc.Client.Leader, and Claim is that of session.ServerConfig.
	Leader func() (nodeID, addr string, ok bool)
	Claim  func() (term uint64, claim []byte)
	// HasSession reports whether this manager leads and has a session with a node.
	HasSession func(nodeID string) bool
	// Store saves a node's key. It is called only while this manager leads.
	Store func(ctx context.Context, nodeID string, is clusterapi.UnderlayNode) error
}

// Answer lets a node in: on all nodes if this manager leads, and here if there is no leader.
func (m Registrar) Answer(r *http.Request) (any, error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return nil, err
	}
	var is clusterapi.UnderlayNode
	if err := json.NewDecoder(r.Body).Decode(&is); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage("unreadable registration: " + err.Error())
	}
	if m.Network == nil || !m.View().On() {
		return nil, errdefs.ErrUnavailable.WithMessage("this manager is in no WireGuard network")
	}
	// A lost manager may come back with the node ID of the one that was restored in its place.
	if p, _ := m.View().Peer(nodeID); nodeID == m.Self.NodeID || !slices.Contains(p.Keys, is.Key) && m.HasSession(nodeID) {
		return nil, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("node %s is connected already", nodeID))
	}
	var out Registration
	if id, addr, ok := m.Leader(); ok {
		out.Leader = swarm.Peer{NodeID: id, Addr: addr}
	}
	switch out.Leader.NodeID {
	case "":
		m.introduce(nodeID, is.Key)
	case m.Self.NodeID:
		if err := m.Store(r.Context(), nodeID, is); err != nil {
			return nil, err
		}
		out.Term, out.Claim = m.Claim()
	}
	inside, _ := netip.ParseAddrPort(m.Self.Addr) // validated when it was loaded
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.view.Peer(nodeID); !known && out.Leader.NodeID != m.Self.NodeID { // its state may be empty yet
		return nil, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("manager %s does not know node %s", m.Self.NodeID, nodeID))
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
