package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Conflicts is what the leader keeps of a node that reports an address or a key of another one.
type Conflicts struct {
	// Since says when the node began to report each address or key that another node had before. All others
	// count from when it joined.
	Since map[string]time.Time `json:",omitempty"`
	// Reported is what the node reported, while the leader refuses a part of that.
	Reported Tunnels `json:",omitzero"`
	// SharesAddress is set if another node has its data path address. It keeps that, which may be a private one
	// of another site, and runs all tasks. But peers get none of its keys: they know one node's for each address.
	SharesAddress bool `json:",omitempty"`
}

// Tunnels are the fields of a Node that say how other nodes reach its tasks.
type Tunnels struct {
	DataPath  string    `json:",omitempty"`
	Second    Second    `json:",omitzero"`
	WireGuard WireGuard `json:",omitzero"`
}

// Tunnels returns the addresses and keys that the node has.
func (n *Node) Tunnels() Tunnels {
	return Tunnels{DataPath: n.DataPath, Second: n.Second, WireGuard: n.WireGuard}
}

// SharedAddress is the WireGuard.Error that peers get in place of the keys of a node with Conflicts.SharesAddress.
const SharedAddress = "its data path address is that of another node"

// Conflict returns why the leader refuses an address or a key of the node; "" if it does not, or if the
// node's status has a more urgent message.
func (n *Node) Conflict() string {
	if n == nil || n.Conflicts.Reported == (Tunnels{}) || n.NoEngine || n.Status.State != swarm.NodeStateReady {
		return ""
	}
	return n.Status.Message
}
