// Package underlay connects nodes that cannot all reach each other: one WireGuard device gives each
// node an address that never changes, and finds a path to every other one. Raft, gossip and the
// overlay's tunnel use these addresses like any others.
//
// A process of its own serves the device (Serve), so that packets pass while the daemon restarts. The
// daemon controls it through a Device.
package underlay

import (
	"net/netip"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// MTU is that of the device: what a path of 1500 bytes leaves after IPv6, UDP, a relay's header and
// WireGuard. It is the same on all nodes, whatever their links take.
const MTU = 1500 - 40 - 8 - 8 - 32

// Config is the desired state of the device.
type Config struct {
	Private wgtypes.Key
	Addr    netip.Prefix // this node's address, with the length of the pool
	Port    uint16       // UDP
	// Metered keeps a path to one relay instead of all.
	Metered bool
	Peers   []Peer
}

// Peer is another node.
type Peer struct {
	Addr netip.Addr
	// Keys are its public keys, the one that it is known to use first. It may use any of them.
	Keys []wgtypes.Key
	// Endpoints are where its UDP port may be. Further ones are learned from the node itself.
	Endpoints []netip.AddrPort
	// Relay keeps a path to it open at all times, so that others can reach this node through it.
	Relay bool
}
