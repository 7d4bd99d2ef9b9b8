package rpc

import (
	"net/netip"

	"shoal/cluster"
	"shoal/cluster/store"
	"shoal/internal/api"
)

// Reach returns what replaces a node's address by its second one, if this node may lack the IP version of the
// first. It looks in the store, which a worker does not have, then in the last state, and before the first one
// in the list of managers, which has the addresses that this node uses.
func Reach(s *store.Store, state func() *api.NodeState, managers *Managers) cluster.Reach {
	return func(nodeID string, addr netip.AddrPort) netip.AddrPort {
		own := managers.own
		if !own.Avoids(addr) {
			return addr
		}
		var known netip.AddrPort
		if n, ok := nodeIn(s, nodeID); ok {
			known = own.PortOf(n.Addrs())
		} else if p, ok := peerIn(state(), nodeID); ok {
			known = own.PortOf(p.Addrs())
		} else if at, ok := managers.Addr(nodeID); ok {
			known, _ = netip.ParseAddrPort(at)
		}
		if !known.IsValid() || own.Avoids(known) {
			return addr
		}
		return known
	}
}

func nodeIn(s *store.Store, nodeID string) (*api.Node, bool) {
	if s == nil {
		return nil, false
	}
	return s.View().Nodes.Get(nodeID)
}

func peerIn(s *api.NodeState, nodeID string) (p api.Peer, ok bool) {
	if s != nil {
		p, ok = s.Peers[nodeID]
	}
	return p, ok
}
