package health

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// NodeState is the most important fact about a node.
type NodeState int

// The states of a node, the most important first.
const (
	NodeLeft        NodeState = iota + 1 // The node has left the cluster and is still listed.
	NodeDown                             // The node does not respond, or its Docker Engine is unavailable.
	NodeUnknown                          // The node has not reported to the leader yet.
	NodeUnreachable                      // The node is a manager that the other managers cannot reach.
	NodeDegraded                         // The node is ready, but its status has a message, such as a warning.
	NodeDrained
	NodePaused
	NodeReady
)

// NodeVerdict is the health of a node, together with the node state (such as down or drained) that determined it.
type NodeVerdict struct {
	Verdict
	State NodeState
}

// OfNode returns the health of a node. reason is the machine-readable status reason that the API returned
// with the node, or nil.
func OfNode(n swarm.Node, reason *api.Reason) NodeVerdict {
	message := n.Status.Message
	switch {
	case api.NodeStatusReason(n.Status, reason).Code == api.ReasonNodeLeft:
		return NodeVerdict{Verdict{api.Warned, message}, NodeLeft}
	case n.Status.State == swarm.NodeStateDown:
		return NodeVerdict{Verdict{api.Failing, cmp.Or(message, "the node is not responding")}, NodeDown}
	case n.Status.State != swarm.NodeStateReady:
		return NodeVerdict{Verdict{api.Warned, cmp.Or(message, "the node has not responded yet")}, NodeUnknown}
	case n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable:
		return NodeVerdict{Verdict{api.Failing, "the other managers cannot reach this node"}, NodeUnreachable}
	case message != "":
		return NodeVerdict{Verdict{api.Warned, message}, NodeDegraded}
	case n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return NodeVerdict{Verdict{Condition: api.Stopped}, NodeDrained}
	case n.Spec.Availability == swarm.NodeAvailabilityPause:
		return NodeVerdict{Verdict{Condition: api.Stopped}, NodePaused}
	}
	return NodeVerdict{Verdict{Condition: api.Healthy}, NodeReady}
}

// OfStoredNode returns the health of a node, given the node object that the managers store. That object does
// not say whether a manager is reachable by the other managers, so the caller passes this in the parameter
// manager. The parameter is nil for a worker or if reachability does not matter.
func OfStoredNode(n *api.Node, manager *swarm.ManagerStatus) NodeVerdict {
	status, reason := n.StatusWithWarnings()
	return OfNode(swarm.Node{Spec: n.Spec, Status: status, ManagerStatus: manager}, &reason)
}
