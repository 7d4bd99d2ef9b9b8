package api

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// MaxEndpoints is the maximum number of external addresses for a node. It is limited because all other nodes
// receive the addresses and try each of them.
const MaxEndpoints = 8

// UnderlayPeer holds the information that a node needs to reach another node through the WireGuard network
// between nodes.
type UnderlayPeer struct {
	NodeID string
	NodeUnderlay
	Port    uint16   // Port is the peer's TLS port on its internal IP address.
	Keys    []string // Keys lists the peer's public keys, with the active key first.
	Manager bool     `json:",omitempty"`
	Relay   bool     `json:",omitempty"` // Relay is true for a manager or for a node with RelayLabel.
	Metered bool     `json:",omitempty"`
}

// Inside returns the peer's internal WireGuard IP address together with its TLS port.
func (p UnderlayPeer) Inside() netip.AddrPort { return netip.AddrPortFrom(p.Addr, p.Port) }

// UnderlayPeer returns the information that other nodes need to reach this node through the WireGuard network
// between nodes (Underlay). ok is false if the node is not in that network.
func (n *Node) UnderlayPeer() (p UnderlayPeer, ok bool) {
	return Peer{
		NodeID: n.ID, Addr: n.Addr, Manager: n.Role == swarm.NodeRoleManager, WireGuard: n.WireGuard,
		Underlay: n.AdvertisedUnderlay(), Relay: parse.IsTrue(n.Spec.Labels[RelayLabel]), Metered: n.Metered(),
	}.UnderlayPeer()
}

// AdvertisedUnderlay returns the node's place in the WireGuard network as other nodes get it. The endpoints are those
// that the node reports, and then its public IP address.
func (n *Node) AdvertisedUnderlay() NodeUnderlay {
	u, public := n.Underlay, PublicAddrOf(n.Spec.Labels)
	if !public.IsValid() || len(u.Endpoints) == 0 {
		return u
	}
	if at := netip.AddrPortFrom(public, u.Endpoints[0].Port()); !slices.Contains(u.Endpoints, at) {
		u.Endpoints = append(slices.Clone(u.Endpoints[:min(len(u.Endpoints), MaxEndpoints-1)]), at)
	}
	return u
}

// UnderlayPeer returns the information needed to reach the peer through the WireGuard network between nodes
// (Underlay). ok is false if the peer is not in that network.
func (p Peer) UnderlayPeer() (u UnderlayPeer, ok bool) {
	if !p.Underlay.Addr.IsValid() {
		return u, false
	}
	at, _ := netip.ParseAddrPort(p.Addr) // A node uses the same TLS port number on all of its IP addresses.
	return UnderlayPeer{
		NodeID: p.NodeID, NodeUnderlay: p.Underlay, Port: at.Port(), Keys: p.WireGuard.All(), Manager: p.Manager, Relay: p.Manager || p.Relay, Metered: p.Metered,
	}, true
}

// All returns the WireGuard public keys that the node may use, with the active key first.
func (w WireGuard) All() []string {
	return slices.DeleteFunc([]string{w.Key, w.Next, w.Last}, func(k string) bool { return k == "" })
}

// UsableEndpoints filters a node's external addresses down to the addresses that are safe to advertise to
// other nodes.
func (u Underlay) UsableEndpoints(all []netip.AddrPort) (out []netip.AddrPort) {
	for _, e := range all {
		// Normalize the address, because an IPv4 pool never matches the mapped form ::ffff:a.b.c.d, and an
		// IPv6 zone can contain arbitrary text.
		e = netip.AddrPortFrom(e.Addr().Unmap().WithZone(""), e.Port())
		if e.Port() != 0 && e.Addr().IsGlobalUnicast() && !u.Pool.Contains(e.Addr()) && !slices.Contains(out, e) && len(out) < MaxEndpoints {
			out = append(out, e)
		}
	}
	return out
}

// Public reports whether an IP address is publicly routable. The ranges for documentation, such as 192.0.2.0/24, count
// as public, because they stand for public addresses.
func Public(a netip.Addr) bool {
	shared := netip.MustParsePrefix("100.64.0.0/10")     // Carrier-grade NAT and VPNs such as Tailscale use this range.
	benchmarks := netip.MustParsePrefix("198.18.0.0/15") // This range includes the default pool of the WireGuard network.
	a = a.Unmap()
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a) && !benchmarks.Contains(a)
}

// OuterAddr returns the best address of the node's TLS port for machines that are not in the cluster.
func (n *Node) OuterAddr() string {
	if len(n.Underlay.Endpoints) == 0 {
		return n.Addr
	}
	return n.Underlay.Endpoints[0].String()
}

// OuterAddrs returns the node's best external address for each IP version, with the preferred address first.
// Both are returned because a connecting machine may support only one IP version. The result is empty if the
// cluster has no WireGuard network.
func (n *Node) OuterAddrs() (best []netip.AddrPort) {
	for _, e := range n.Underlay.Endpoints {
		if len(best) == 0 || len(best) == 1 && e.Addr().Is4() != best[0].Addr().Is4() {
			best = append(best, e)
		}
	}
	return best
}

// InitRequest is Docker's swarm init request, extended with shoal-specific fields.
type InitRequest struct {
	swarm.InitRequest
	// WireGuard requests a WireGuard network between the nodes. Fields with zero values get defaults. Without
	// it, a cluster gets that network if its data path address is public, unless it has WireGuardLabel.
	WireGuard *Underlay `json:",omitempty"`
}

// Swarm is Docker's description of a cluster, extended with shoal-specific fields.
type Swarm struct {
	swarm.Swarm
	WireGuard *UnderlayInfo `json:",omitempty"`
	// ManagersIPv6 holds the IPv6 address and TLS port of each manager, keyed by node ID, for machines that
	// have no IPv4.
	ManagersIPv6 map[string]netip.AddrPort `json:",omitempty"`
}

// UnderlayInfo describes the WireGuard network between the cluster's nodes (Underlay) to users.
type UnderlayInfo struct {
	Underlay
	// PublicAddr is the address and TLS port of a manager or relay that has a public IP address. It is empty
	// if there is no such node.
	PublicAddr string `json:",omitempty"`
	// Moving is true while an existing cluster is migrating to the WireGuard network. Outside lists the names
	// of the nodes that have not migrated yet, and Waiting explains why the next node has not migrated.
	Moving  bool     `json:",omitempty"`
	Outside []string `json:",omitempty"`
	Waiting string   `json:",omitempty"`
}
