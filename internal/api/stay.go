package api

import (
	"github.com/docker/docker/api/types/swarm"
)

// NodeLeft is the status message of a node that left.
const NodeLeft = "the node left the swarm"

// StayingError is what clients see as the error of a task that stays on a node that is DOWN. It fits
// into the column of "service ps".
const StayingError = "its node is down (" + StayLabel + ")"

// Stays reports whether the node has StayLabel.
func (n *Node) Stays() bool { return n != nil && n.Spec.Labels[StayLabel] == "true" }

// Stays reports whether a task belongs to its node even while that is cut off. The service's label
// overrides the node's. Jobs and exclusive tasks have rules of their own. Any argument but t may be nil.
func Stays(t *Task, s *Service, r *Revision, n *Node) bool {
	if s == nil || r == nil || n == nil {
		return false
	}
	stay := n.Stays()
	if value, ok := s.Spec.Labels[StayLabel]; ok {
		stay, _ = settingBool(value) // validated when it was stored
	}
	return stay && !t.RunsOnce() && !Exclusive(&r.Spec)
}

// StaysOnDownNode reports whether a task was running when its node went DOWN, and waits for it
// instead of being replaced.
func StaysOnDownNode(t *Task, s *Service, r *Revision, n *Node) bool {
	return n != nil && n.Status.State == swarm.NodeStateDown && n.Status.Message != NodeLeft &&
		t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning && Stays(t, s, r, n)
}
