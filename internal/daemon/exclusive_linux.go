package daemon

import (
	"context"

	"github.com/shoal-cluster/shoal/task/lease"
)

// WatchLeases runs the watchdog process that stops exclusive tasks whose lease has expired; see lease.Watch.
func WatchLeases(dir string) error { return lease.Watch(dir) }

// renewLeases renews the leases of a node's exclusive tasks, but only if this manager is still the leader. It
// proves its leadership by committing an entry to the raft log.
func (m *manager) renewLeases(ctx context.Context, nodeID string, taskIDs []string) []string {
	if m.raft.Barrier(ctx) != nil {
		return nil
	}
	return m.service.Renew(nodeID, taskIDs)
}
