// Package underlay connects nodes that cannot all reach each other: one WireGuard device gives each
// node an address that never changes, and finds a path to every other one. Raft, gossip and the
// overlay's tunnel use these addresses like any others.
//
// A process of its own serves the device (Serve), so that packets pass while the daemon restarts. The
// daemon controls it through a Device.
package underlay

import (
	"net/netip"

	"shoal/network/underlay/paths"
)

// MTU is that of the device: what the largest packet leaves after a relay's header and WireGuard's. It is
// the same on all nodes, whatever their links take.
const MTU = paths.MaxPacket - paths.RelayHeader - 32

// Config is the desired state of the device.
type Config struct {
	Private paths.Key
	Addr    netip.Prefix // this node's address, with the length of the pool
	Port    uint16       // UDP
	// Metered keeps a path to one relay instead of all.
	Metered bool
	Peers   []Peer
}

// Peer is another node.
type Peer = paths.Peer
