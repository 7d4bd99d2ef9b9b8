package api

import (
	"net/netip"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// FeatureUnderlay is reported by nodes that can be part of a WireGuard network between nodes.
const FeatureUnderlay Feature = "underlay"

// FeatureMetered is reported by nodes that know MeteredLabel.
const FeatureMetered Feature = "metered"

// Labels of nodes, with the value "true".
const (
	// RelayLabel makes all nodes keep a path to a worker, as they do to managers, so that it can pass on
	// their packets.
	RelayLabel = "shoal.relay"
	// MeteredLabel says that the node's traffic costs money: it is idle with as few bytes as possible.
	MeteredLabel = "shoal.metered"
)

// Metered reports whether a node has MeteredLabel. It does not count on a manager. n may be nil.
func (n *Node) Metered() bool {
	return n != nil && n.Spec.Labels[MeteredLabel] == "true" && n.Spec.Role != swarm.NodeRoleManager && n.Role != swarm.NodeRoleManager
}

// Underlay is the WireGuard network that carries all traffic between a cluster's nodes. It is zero in
// clusters whose nodes reach each other by themselves.
type Underlay struct {
	Pool netip.Prefix // of the nodes' addresses; IPv4
	Port uint16       // UDP, the same on every node
}

// On reports whether the cluster has such a network.
func (u Underlay) On() bool { return u.Pool.IsValid() }

// NodeUnderlay is a node's place in the Underlay. Its keys are those of encrypted networks.
type NodeUnderlay struct {
	// Addr is its address inside. The managers choose it, and it never changes.
	Addr netip.Addr
	// Endpoints are addresses of its TLS port outside, at which some other nodes may reach it.
	Endpoints []netip.AddrPort `json:",omitempty"`
	// Former is the data path address that it had before its cluster got the Underlay. Tunnels still know it
	// by that, as connections that were open then would break otherwise.
	Former netip.Addr `json:",omitzero"`
	// Step is set on all nodes until the last has moved to its address inside, and Problem is why this one cannot.
	Step    MoveStep `json:",omitempty"`
	Problem string   `json:",omitempty"`
}

// MoveStep is what a node does while its cluster moves to the Underlay.
type MoveStep string

const (
	// MovePrepare: it has the device, and takes other nodes' packets from either of their addresses.
	MovePrepare MoveStep = "prepare"
	// MoveNow: it also makes the address inside its own.
	MoveNow MoveStep = "move"
)

// Inside reports whether a node has its address in the Underlay as its own.
func (n *Node) Inside() bool {
	return n.Underlay.Addr.IsValid() && n.Underlay.Addr.String() == n.DataPath
}

// PathKind says how packets reach another node of the Underlay.
type PathKind string

// The kinds of paths, best first.
const (
	PathDirect PathKind = "direct" // UDP
	PathTCP    PathKind = "tcp"    // a connection between the two nodes
	PathRelay  PathKind = "relay"  // through a third node
	PathNone   PathKind = "none"   // packets are waiting, and no path answers
	PathIdle   PathKind = "idle"   // nothing was sent for a while, so nothing is known
)

// Path is how one node of the Underlay reaches another.
type Path struct {
	To   netip.Addr // the other node's address inside
	Kind PathKind
	// Endpoint is where a direct path ends, and Via the address of a relay inside.
	Endpoint netip.AddrPort `json:",omitzero"`
	Via      netip.Addr     `json:",omitzero"`
	RTT      time.Duration  `json:",omitempty"`
	Loss     float64        `json:",omitempty"` // share of the last round trips, from 0 to 1
	// Narrow is set if the path does not take packets of full size, so that these are sent in halves.
	Narrow bool `json:",omitempty"`
}

// UnderlayStatus is what a node knows of its paths.
type UnderlayStatus struct {
	// Local are the node's own addresses, and Seen those at which other nodes see it. It is behind NAT
	// if they differ, and behind one that prevents most direct paths if each sees another port.
	Local, Seen []netip.AddrPort
	Paths       []Path // by address
}
