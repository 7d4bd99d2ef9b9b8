package rpc

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Reach returns a function that replaces a node's address with the node's address in the other IP version, if
// this node may not have the IP version of the original address. The function looks in the store, which a
// worker does not have, and then in the last state from the leader. Before the first state has arrived, it
// looks in the manager list, which has the addresses that this node uses.
func Reach(s *store.Store, state func() *api.NodeState, managers *Managers) cluster.Reach {
	return func(nodeID string, addr netip.AddrPort) netip.AddrPort {
		own := managers.own
		if !own.Avoids(addr) {
			return addr
		}
		last := state()
		var other api.NodeAddrs
		if n, ok := nodeIn(s, nodeID); ok {
			other = n.Addrs()
		} else if p, ok := peerIn(last, nodeID); ok {
			other = p.Addrs()
		} else if at, ok := managers.Addr(nodeID); ok {
			other.Addr, _ = netip.ParseAddrPort(at)
		}
		// A node at a new address, such as a restored manager, may no longer have any of its previously known
		// addresses.
		moved := addr != other.Addr && addr != other.Second.Addr
		known := own.PortOf(other)
		if !known.IsValid() || own.Avoids(known) || moved && hasVersion(last, addr) {
			return addr
		}
		return known
	}
}

// hasVersion reports whether the node that a NodeState describes has reported an address of the same IP
// version as addr.
func hasVersion(s *api.NodeState, addr netip.AddrPort) (has bool) {
	if s != nil {
		_, has = s.Node.Addrs().PortIn(addr.Addr())
	}
	return has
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
