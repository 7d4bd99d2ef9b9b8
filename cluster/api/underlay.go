package api

import (
	"net/netip"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These node labels are enabled with the value "true".
const (
	// RelayLabel makes a worker a relay. All nodes keep a network path open to that worker, as they do to
	// managers, so that it can forward their packets.
	RelayLabel = "shoal.relay"
	// MeteredLabel marks a node whose network traffic costs money. Such a node sends and receives as few
	// bytes as possible while idle.
	MeteredLabel = "shoal.metered"
)

// Metered reports whether a node has MeteredLabel. The label is ignored on managers. n may be nil.
func (n *Node) Metered() bool {
	return n != nil && parse.IsTrue(n.Spec.Labels[MeteredLabel]) &&
		n.Spec.Role != swarm.NodeRoleManager && n.Role != swarm.NodeRoleManager
}

// Underlay is the WireGuard network that carries all traffic between a cluster's nodes. It is the zero value
// in clusters whose nodes connect to each other directly.
type Underlay struct {
	Pool netip.Prefix // Pool is the IPv4 range from which the nodes get their internal IP addresses.
	Port uint16       // Port is the UDP port, which is the same on every node.
}

// On reports whether the cluster has a WireGuard network between its nodes.
func (u Underlay) On() bool { return u.Pool.IsValid() }

// NodeUnderlay is a node's configuration in the Underlay. The node uses the same WireGuard keys as for
// encrypted networks.
type NodeUnderlay struct {
	// Addr is the node's internal IP address in the WireGuard network. The managers assign it, and it never changes.
	Addr netip.Addr
	// Endpoints are the external addresses of the node's TLS port, at which at least some other nodes may be
	// able to reach it.
	Endpoints []netip.AddrPort `json:",omitempty"`
	// Former is the data path address that the node had before the cluster migrated to the Underlay. Tunnels
	// still identify the node by that address, because connections that were open during the migration would
	// otherwise break.
	Former netip.Addr `json:",omitzero"`
	// Step is set on all nodes until the last node has switched to its internal WireGuard IP address. Problem
	// is the reason why this node cannot switch.
	Step    MoveStep `json:",omitempty"`
	Problem string   `json:",omitempty"`
}

// MoveStep is the step that a node performs while its cluster migrates to a WireGuard network between nodes
// (the Underlay).
type MoveStep string

const (
	// MovePrepare means that the node creates its WireGuard interface and accepts packets from both the old
	// and the new IP addresses of other nodes.
	MovePrepare MoveStep = "prepare"
	// MoveNow means that the node also switches to its internal WireGuard IP address as its own address.
	MoveNow MoveStep = "move"
)

// Inside reports whether a node uses its internal IP address in the WireGuard network between nodes (the
// Underlay) as its data path address.
func (n *Node) Inside() bool {
	return n.Underlay.Addr.IsValid() && n.Underlay.Addr.String() == n.DataPath
}

// PathKind says how packets reach another node of the Underlay.
type PathKind string

// The kinds of paths, best first.
const (
	PathDirect PathKind = "direct" // Packets travel directly over UDP.
	PathTCP    PathKind = "tcp"    // Packets travel over a TCP connection between the two nodes.
	PathRelay  PathKind = "relay"  // Packets are relayed through a third node.
	PathNone   PathKind = "none"   // Packets are waiting to be sent, but no path responds.
	PathIdle   PathKind = "idle"   // The path is unknown, because nothing has been sent for a while.
)

// Path describes how one node reaches another node in the WireGuard network between nodes.
type Path struct {
	To   netip.Addr // To is the other node's internal IP address.
	Kind PathKind
	// Endpoint is the remote address of a direct path. Via is the internal IP address of the relay for a
	// relayed path.
	Endpoint netip.AddrPort `json:",omitzero"`
	Via      netip.Addr     `json:",omitzero"`
	RTT      time.Duration  `json:",omitempty"`
	Loss     float64        `json:",omitempty"` // Loss is the fraction of recent round trips that were lost, from 0 to 1.
	// Narrow is true if the path's MTU is too small for full-size packets, so that such packets are split in half.
	Narrow bool `json:",omitempty"`
}

// UnderlayStatus is a node's report on its network paths to other nodes.
type UnderlayStatus struct {
	// Local lists the node's own addresses, and Seen lists the addresses from which other nodes see its
	// packets. If the lists differ, the node is behind NAT. If each other node sees a different port, the NAT
	// is of a type that prevents most direct paths.
	Local, Seen []netip.AddrPort
	Paths       []Path // Paths is sorted by IP address.
}

// ClusterPaths holds the network paths that the queried nodes report for the WireGuard network between nodes
// (the Underlay).
type ClusterPaths struct {
	// Nodes lists every node that has an IP address in the Underlay, including nodes that were not queried.
	// It is empty if the cluster has no Underlay.
	Nodes []NodePaths
	// Measured is true if the nodes probed their paths to all other nodes. Otherwise they report only the
	// paths that are in use.
	Measured bool `json:",omitempty"`
}

// NodePaths describes a node in the WireGuard network between nodes. If the node was queried, either Status
// or Error is set.
type NodePaths struct {
	ID, Name string
	Addr     netip.Addr
	// Endpoints are the external addresses of the node's TLS port; see NodeUnderlay.
	Endpoints []netip.AddrPort `json:",omitempty"`
	Down      bool             `json:",omitempty"`
	Status    *UnderlayStatus  `json:",omitempty"`
	Error     string           `json:",omitempty"`
}

// Describe returns a human-readable description of the kind of network path. relay is the name of the relay
// node whose IP address is Via.
func (p Path) Describe(relay string) string {
	switch p.Kind {
	case PathTCP:
		return "over TCP"
	case PathRelay:
		return "through " + relay
	}
	return string(p.Kind)
}
