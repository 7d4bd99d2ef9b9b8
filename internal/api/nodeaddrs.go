package api

import "net/netip"

// Second has the addresses of a node with both IP versions, for nodes that have only one. Nodes of
// release 51ccca4 report none, and neither do those in a WireGuard network.
type Second struct {
	// Addr is its TLS port in the other version than the advertised address.
	Addr netip.AddrPort `json:",omitzero"`
	// DataPath is where tunnels over IPv6 end, if its data path address is IPv4.
	DataPath netip.Addr `json:",omitzero"`
}

// NodeAddrs are all addresses at which other nodes reach a node. Those that it has not reported are zero.
type NodeAddrs struct {
	Addr     netip.AddrPort
	DataPath netip.Addr
	Second   Second
}

// ParseNodeAddrs returns the addresses of a node from their stored form.
func ParseNodeAddrs(addr, dataPath string, second Second) NodeAddrs {
	a := NodeAddrs{Second: second}
	a.Addr, _ = netip.ParseAddrPort(addr)
	a.DataPath, _ = netip.ParseAddr(dataPath)
	return a
}

// Addrs returns the addresses of the node, which may be nil.
func (n *Node) Addrs() NodeAddrs {
	if n == nil {
		return NodeAddrs{}
	}
	return ParseNodeAddrs(n.Addr, n.DataPath, n.Second)
}

// Addrs returns the addresses of the peer.
func (p Peer) Addrs() NodeAddrs {
	addr, _ := netip.ParseAddrPort(p.Addr)
	return NodeAddrs{addr, p.DataPath, p.Second}
}

// Avoids reports whether the node would rather reach another one by its second address than at addr: neither
// its advertised address nor its data path address is of that version.
func (a NodeAddrs) Avoids(addr netip.AddrPort) bool {
	own, four := a.Addr.Addr(), addr.Addr().Is4()
	return addr.IsValid() && own.IsValid() && own.Is4() != four && a.DataPath.IsValid() && a.DataPath.Is4() != four
}

// PortOf returns where the node connects to another one.
func (a NodeAddrs) PortOf(other NodeAddrs) netip.AddrPort {
	if a.Avoids(other.Addr) && other.Second.Addr.IsValid() {
		return other.Second.Addr
	}
	return other.Addr
}

// PortIn returns the node's TLS port in the IP version of an address, if it has one.
func (a NodeAddrs) PortIn(like netip.Addr) (netip.AddrPort, bool) {
	for _, at := range []netip.AddrPort{a.Addr, a.Second.Addr} {
		if at.IsValid() && like.IsValid() && at.Addr().Is4() == like.Unmap().Is4() {
			return at, true
		}
	}
	return netip.AddrPort{}, false
}

// TunnelTo returns where the node's tunnel to another one ends there: at the IPv4 address if both have
// one, otherwise at the IPv6 address. It is zero if they have no version in common.
func (a NodeAddrs) TunnelTo(other NodeAddrs) netip.Addr {
	switch {
	case a.DataPath.Is4() && other.DataPath.Is4():
		return other.DataPath
	case a.DataPath6().IsValid():
		return other.DataPath6()
	}
	return netip.Addr{}
}

// DataPath6 returns where the node's tunnels over IPv6 end; zero if it has none.
func (a NodeAddrs) DataPath6() netip.Addr {
	switch {
	case a.DataPath.Is6():
		return a.DataPath
	case a.DataPath.Is4() && a.Second.DataPath.Is6():
		return a.Second.DataPath
	}
	return netip.Addr{}
}

// Apart reports whether two nodes have reported their addresses, and no tunnel can connect them. One of them
// then has IPv4 alone, and the other IPv6.
func (a NodeAddrs) Apart(other NodeAddrs) bool {
	return a.DataPath.IsValid() && other.DataPath.IsValid() && !a.TunnelTo(other).IsValid()
}

// NeedsIPv6 says what a node with IPv4 alone needs to work with one that has IPv6 alone.
const NeedsIPv6 = "an IPv6 address on the interface of its IPv4 one, a --listen-addr of 0.0.0.0, and a current release of shoal"
