package cluster

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// NotLeaderError is returned for an operation that only the leader can perform. Nothing was changed, so the
// caller may retry on the node LeaderID. LeaderID is empty if no leader is known.
type NotLeaderError struct{ LeaderID string }

func (e *NotLeaderError) Error() string {
	if e.LeaderID == "" {
		return "this node is not the leader, and no leader is known at the moment"
	}
	return fmt.Sprintf("this node is not the leader; the leader is node %s", e.LeaderID)
}

func (e *NotLeaderError) Unwrap() error { return errdefs.ErrUnavailable }

// Undone is a marker method that declares the failed operation safe to retry. Other packages can test for
// this method without importing package cluster.
func (e *NotLeaderError) Undone() {}

// UnknownOutcomeError means that a change was proposed to raft, but this node does not know the outcome. The
// change may take effect now, later or never. Retry only idempotent changes.
type UnknownOutcomeError = store.UnknownOutcomeError

// notRunning returns the error for calls that are made before Run has opened the raft log or after Run has
// returned. If a failure stopped Run, the error includes that failure.
func (r *Raft) notRunning() error {
	if why := r.failure.Load(); why != nil {
		return fmt.Errorf("raft is not running on this node: %v: %w", *why, errdefs.ErrUnavailable)
	}
	return fmt.Errorf("raft is not running on this node: %w", errdefs.ErrUnavailable)
}
