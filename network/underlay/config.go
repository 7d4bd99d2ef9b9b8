// Package underlay connects nodes that cannot all reach each other directly. One WireGuard device gives each
// node a stable IP address and finds a path to every other node. Raft, gossip and the overlay tunnel use
// these addresses like any other addresses.
//
// A separate process runs the device (see Serve), so that packets keep flowing while the daemon restarts. The
// daemon controls that process through a Device.
package underlay

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/network/underlay/paths"
)

// MTU is the MTU of the WireGuard device: the largest packet size minus the relay header and WireGuard's
// overhead. It is the same on all nodes, regardless of the MTU of their links.
const MTU = paths.MaxPacket - paths.RelayHeader - 32

// Config is the desired state of the WireGuard device.
type Config struct {
	Private paths.Key
	Addr    netip.Prefix // this node's address, with the prefix length of the address pool
	Port    uint16       // the UDP port
	// Metered makes the node maintain a path to only one relay instead of all relays.
	Metered bool
	Peers   []Peer
}

// Peer is another node in the WireGuard network.
type Peer = paths.Peer
