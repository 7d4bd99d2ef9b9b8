package api

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// MaxEndpoints limits the outer addresses of a node: all other nodes get them, and try them.
const MaxEndpoints = 8

// UnderlayPeer is what a node must know of another to reach it in the Underlay.
type UnderlayPeer struct {
	NodeID string
	NodeUnderlay
	Port    uint16   // of its TLS port inside
	Keys    []string // public ones, the one in use first
	Manager bool     `json:",omitempty"`
	Relay   bool     `json:",omitempty"` // a manager, or a node with RelayLabel
	Metered bool     `json:",omitempty"`
}

// Inside returns the address of its TLS port inside.
func (p UnderlayPeer) Inside() netip.AddrPort { return netip.AddrPortFrom(p.Addr, p.Port) }

// UnderlayPeer returns the node as others see it; ok is false if it is not in the Underlay.
func (n *Node) UnderlayPeer() (p UnderlayPeer, ok bool) {
	return Peer{
		NodeID: n.ID, Addr: n.Addr, Manager: n.Role == swarm.NodeRoleManager, WireGuard: n.WireGuard,
		Underlay: n.Underlay, Relay: n.Spec.Labels[RelayLabel] == "true", Metered: n.Metered(),
	}.UnderlayPeer()
}

// UnderlayPeer returns the peer's place in the Underlay; ok is false if it has none.
func (p Peer) UnderlayPeer() (u UnderlayPeer, ok bool) {
	if !p.Underlay.Addr.IsValid() {
		return u, false
	}
	at, _ := netip.ParseAddrPort(p.Addr) // its TLS port has one number on all addresses
	return UnderlayPeer{
		NodeID: p.NodeID, NodeUnderlay: p.Underlay, Port: at.Port(), Keys: p.WireGuard.All(), Manager: p.Manager, Relay: p.Manager || p.Relay, Metered: p.Metered,
	}, true
}

// All returns the keys that the node may use, the one in use first.
func (w WireGuard) All() []string {
	return slices.DeleteFunc([]string{w.Key, w.Next, w.Last}, func(k string) bool { return k == "" })
}

// UsableEndpoints returns those of a node's outer addresses that other nodes may be told to connect to.
func (u Underlay) UsableEndpoints(all []netip.AddrPort) (out []netip.AddrPort) {
	for _, e := range all {
		e = netip.AddrPortFrom(e.Addr().Unmap().WithZone(""), e.Port()) // no pool contains ::ffff:a.b.c.d, and a zone is any text
		if e.Port() != 0 && e.Addr().IsGlobalUnicast() && !u.Pool.Contains(e.Addr()) && !slices.Contains(out, e) && len(out) < MaxEndpoints {
			out = append(out, e)
		}
	}
	return out
}

// Public reports whether an address may be reached from everywhere.
func Public(a netip.Addr) bool {
	shared := netip.MustParsePrefix("100.64.0.0/10") // between a provider and its customers
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a)
}

// OuterAddr returns the best address of the node's TLS port for machines that are not in the cluster.
func (n *Node) OuterAddr() string {
	if len(n.Underlay.Endpoints) == 0 {
		return n.Addr
	}
	return n.Underlay.Endpoints[0].String()
}

// OuterAddrs returns the node's best outer address of each IP version, the better one first: a machine may
// have only the other version. There are none without a WireGuard network.
func (n *Node) OuterAddrs() (best []netip.AddrPort) {
	for _, e := range n.Underlay.Endpoints {
		if len(best) == 0 || len(best) == 1 && e.Addr().Is4() != best[0].Addr().Is4() {
			best = append(best, e)
		}
	}
	return best
}

// InitRequest is Docker's request, with what only shoal has.
type InitRequest struct {
	swarm.InitRequest
	// WireGuard asks for an Underlay. Its zero fields get defaults.
	WireGuard *Underlay `json:",omitempty"`
}

// Swarm is Docker's description of a cluster, with what only shoal has.
type Swarm struct {
	swarm.Swarm
	WireGuard *UnderlayInfo `json:",omitempty"`
	// ManagersIPv6 has the TLS ports at which machines without IPv4 reach the managers, by node ID.
	ManagersIPv6 map[string]netip.AddrPort `json:",omitempty"`
}

// PathWireGuard moves a cluster to the Underlay that is posted there.
const PathWireGuard = "/shoal/wireguard"

// UnderlayInfo describes the Underlay to users.
type UnderlayInfo struct {
	Underlay
	// PublicAddr is the TLS port of a manager or a relay with a public address; "" if none has one.
	PublicAddr string `json:",omitempty"`
	// Moving is set while an existing cluster moves to it. Outside has the nodes that are not in it yet, by
	// name, and Waiting says why the next one is not.
	Moving  bool     `json:",omitempty"`
	Outside []string `json:",omitempty"`
	Waiting string   `json:",omitempty"`
}
