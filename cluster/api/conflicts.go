package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Conflicts is what the leader stores about a node that reports an address or a key that belongs to another node.
type Conflicts struct {
	// Since maps each IP address or key that another node already had to the time when this node first
	// reported it. Addresses and keys that are not in the map are treated as if this node had reported them
	// when it joined the cluster.
	Since map[string]time.Time `json:",omitempty"`
	// Reported holds the tunnel IP addresses and WireGuard keys exactly as the node reported them. The field
	// is set only while the leader rejects some of them because they belong to another node.
	Reported Tunnels `json:",omitzero"`
	// SharesAddress is true if another node has the same data path address. The node keeps the address, which
	// may be a private address at another site, and still runs all tasks. However, its WireGuard keys are not
	// sent to peers, because a peer can hold the keys of only one node per address.
	SharesAddress bool `json:",omitempty"`
}

// Tunnels holds the fields of a Node that describe how other nodes reach the node's tasks.
type Tunnels struct {
	DataPath  string    `json:",omitempty"`
	Second    Second    `json:",omitzero"`
	WireGuard WireGuard `json:",omitzero"`
}

// Tunnels returns the node's tunnel addresses and WireGuard keys.
func (n *Node) Tunnels() Tunnels {
	return Tunnels{DataPath: n.DataPath, Second: n.Second, WireGuard: n.WireGuard}
}

// SharedAddress is the error text that peers receive instead of a node's WireGuard keys if that node has the
// same data path IP address as another node.
const SharedAddress = "its data path address is that of another node"

// Conflict returns the reason why the leader rejects an address or a key of the node. It returns "" if
// nothing is rejected, or if the node's status has a more urgent message.
func (n *Node) Conflict() string {
	if n == nil || n.Conflicts.Reported == (Tunnels{}) || n.NoEngine || n.Status.State != swarm.NodeStateReady {
		return ""
	}
	return n.Status.Message
}
