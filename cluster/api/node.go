package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Node is a member of the cluster, a manager or a worker.
type Node struct {
	Meta
	Spec        swarm.NodeSpec // holds the role and availability that the user requested
	Role        swarm.NodeRole // the role in the node's current certificate
	Description swarm.NodeDescription
	Status      swarm.NodeStatus // changed only by SetStatus
	// the machine-readable reason for the node's status message; read it with the StatusReason method
	Reason    *Reason   `json:",omitempty"`
	DownSince time.Time `json:",omitzero"` // when the node went DOWN; zero if the node is not DOWN
	// ReadySince is when the node last became able to start tasks: it came back from DOWN, its engine responded again, or
	// its daemon started. It keeps its value while the node is DOWN.
	ReadySince time.Time `json:",omitzero"`
	// NoEngine is set while the node's container engine does not respond. Status.Message then gives the
	// reason. The node keeps its tasks but gets no new tasks.
	NoEngine bool `json:",omitempty"`
	// LiveTasks lists the tasks whose processes the node sees running while its engine does not respond. They keep their
	// traffic until a replacement serves, even if the node is DOWN. SetStatus clears the list.
	LiveTasks []string `json:",omitempty"`
	// HostUp is set while the node is DOWN although its host still responds. Only the daemon is down, and the
	// node's containers keep running.
	HostUp   bool         `json:",omitempty"`
	Addr     string       // host:port of the node's only TLS port
	DataPath string       // the IP address to which other nodes send tunnel traffic for this node
	Second   Second       `json:",omitzero"`
	Underlay NodeUnderlay `json:",omitzero"`
	// Networkless is the reason why the node's tasks cannot use the cluster's networks, or "" if they can.
	Networkless string `json:",omitempty"`
	// NetworklessCode is the code of Networkless, if it has one. Read it with HasNetworkFailure.
	NetworklessCode ReasonCode `json:",omitempty"`
	// Ranges lists the IP ranges that the node's host uses for purposes other than cluster networks.
	Ranges   []Range   `json:",omitempty"`
	Features []Feature `json:",omitempty"`
	// HostAddrs lists the IP addresses of the node's interfaces that are up. HeldAddrs lists the floating IPs
	// that the node was told to hold.
	HostAddrs []HostAddr `json:",omitempty"`
	HeldAddrs []HeldAddr `json:",omitempty"`
	// WireGuard holds the node's keys for encrypted networks. WireGuardSince is when the node began to use
	// its current key.
	WireGuard      WireGuard `json:",omitzero"`
	WireGuardSince time.Time `json:",omitzero"`
	// Conflicts is set if the node has reported an IP address or a key that another node was already using.
	Conflicts Conflicts `json:",omitzero"`
	// Rebooting is set while a maintenance run has paused or drained the node. The node is expected back, so it keeps
	// its volumes and volume replicas.
	Rebooting bool `json:",omitempty"`
	// Retiring tells the node to leave the cluster as soon as it runs as a worker. The leader then removes the node.
	Retiring bool `json:",omitempty"`
	// Outages records the node's recent network outages, and whether the node is flapping.
	Outages Outages `json:",omitzero"`
	// Machine identifies the host that most recently had a session with this node's identity.
	Machine Machine `json:",omitzero"`
	// Fenced lists the IDs of tasks that may still be running on another machine that used this node's
	// identity before the current machine did. Only tasks of exclusive services, which must never run two
	// tasks at once, are listed.
	Fenced []string `json:",omitempty"`
	// Duplicate is set while a second machine is using this node's identity.
	Duplicate Duplicate `json:",omitzero"`
	// Keys lists the IDs of the public keys with which this node may renew an expired certificate. These are
	// the key that the node last proved to own, and the key of the most recently issued certificate, which
	// may have been lost in transit.
	Keys []string `json:",omitempty"`
	// HungMounts lists the volume names and host paths whose file system does not respond on this node.
	HungMounts []string `json:",omitempty"`
	// WrittenFiles lists the folders of project files that containers have written to on this node; see ProjectFolder.
	WrittenFiles []string `json:",omitempty"`
}

// SetStatus sets a node's status and records when the node went down. It clears the flag that says that the
// container engine does not respond (NoEngine), because only the node can know that and will report it again.
// It also clears the flag that says that the host still responds (HostUp), and the machine-readable reason
// for the status; see SetReason.
func (n *Node) SetStatus(s swarm.NodeStatus, now time.Time) {
	n.NoEngine, n.HostUp = false, false
	n.LiveTasks = nil
	switch {
	case s.State != swarm.NodeStateDown:
		n.DownSince = time.Time{}
	case n.Status.State != swarm.NodeStateDown:
		n.DownSince = now.UTC()
	}
	n.Status, n.Reason = s, nil
}

// SetReason sets the machine-readable reason code that accompanies the node's status message. If the status
// has no message, no reason code is stored.
func (n *Node) SetReason(code ReasonCode) {
	n.Reason = nil
	if n.Status.Message != "" {
		n.Reason = &Reason{Code: code}
	}
}

// Kind implements Object.
func (*Node) Kind() Kind { return KindNode }
