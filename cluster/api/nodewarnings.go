package api

import (
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// These keywords are the codes in Reason.Warnings. They also prefix the warnings in a node's status message.
const (
	WarningFlapping = "flapping"
	WarningCloned   = "cloned"
	// WarningNetworkless marks a node that gets no new tasks that need a network.
	WarningNetworkless = "networkless"
)

// FlappingReason returns the message that explains why a node is marked as flapping.
func FlappingReason() string {
	return fmt.Sprintf("the node's network connection failed %d times or more within %.0f minutes", FlapOutages, FlapWindow.Minutes())
}

// DuplicateReason returns a message that names both machines that use this node's identity. It returns "" if
// only one machine uses the identity.
func (n *Node) DuplicateReason() string {
	if n.Duplicate.Addr == "" {
		return ""
	}
	return fmt.Sprintf("the machine at %s has the same identity as this node at %s, and was refused", n.Duplicate.Addr, n.MachineAddr())
}

// MachineAddr returns the IP address by which users know the node's machine. In a WireGuard network, this is
// the external IP address, because a cloned machine has the same internal IP address as the original.
func (n *Node) MachineAddr() string {
	if outer := n.Underlay.Endpoints; len(outer) > 0 {
		return outer[0].Addr().String()
	}
	return n.Status.Addr
}

// StatusWithWarnings returns the status that clients see. The message of a READY node includes its warnings.
func (n *Node) StatusWithWarnings() (swarm.NodeStatus, Reason) {
	status, reason := n.Status, Reason{Code: n.StatusReason().Code}
	if status.State != swarm.NodeStateReady {
		return status, reason
	}
	var parts []string
	if status.Message != "" {
		parts = append(parts, status.Message)
	}
	warn := func(word, why string) {
		parts = append(parts, word+": "+why)
		reason.Warnings = append(reason.Warnings, word)
	}
	if n.Outages.Flapping {
		warn(WarningFlapping, FlappingReason())
	}
	if why := n.DuplicateReason(); why != "" {
		warn(WarningCloned, why)
	}
	if n.Networkless != "" {
		warn(WarningNetworkless, n.Networkless)
	}
	status.Message = strings.Join(parts, "; ")
	return status, reason
}

// HasNetworkFailure reports whether a node is meant to support cluster networks, but currently cannot configure them.
func (n *Node) HasNetworkFailure() bool { return n.NetworklessCode == ReasonNetworkFailed }

// NeverHasNetworks reports whether a node intentionally runs without cluster networks. A node that only has a
// network problem still has tasks on those networks, and its IP address ranges still matter.
func (n *Node) NeverHasNetworks() bool {
	return n.Networkless != "" && !n.HasNetworkFailure()
}
