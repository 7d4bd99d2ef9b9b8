package api

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// NodeLeft is the status message of a node that has left the cluster.
const NodeLeft = "the node left the swarm"

// StayingError is the error that clients see for a task that stays assigned to a DOWN node. It is short
// enough for the error column of "service ps".
const StayingError = "its node is down (" + StayLabel + ")"

// Stays reports whether the node has StayLabel, which prevents its tasks from being rescheduled while the
// node is DOWN.
func (n *Node) Stays() bool { return n != nil && parse.IsTrue(n.Spec.Labels[StayLabel]) }

// Stays reports whether a task stays assigned to its node, instead of being rescheduled, while the node is
// unreachable. The service's label overrides the node's label. Jobs and tasks with a lease follow their own
// rules. Any argument except t may be nil.
func Stays(t *Task, s *Service, r *Revision, n *Node) bool {
	if s == nil || r == nil || n == nil {
		return false
	}
	stay := n.Stays()
	if value, ok := s.Spec.Labels[StayLabel]; ok {
		stay, _ = parse.Bool(value) // The label was validated when the service was stored.
	}
	return stay && !t.RunsOnce() && !NeedsLease(&r.Spec)
}

// StaysOnDownNode reports whether a task was running when its node went DOWN, and is waiting for the node to
// return instead of being replaced.
func StaysOnDownNode(t *Task, s *Service, r *Revision, n *Node) bool {
	return n != nil && n.Status.State == swarm.NodeStateDown && !n.HasLeft() &&
		t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning && Stays(t, s, r, n)
}
