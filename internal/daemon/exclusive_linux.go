package daemon

import (
	"context"
	"os"

	"shoal/task/lease"
)

// WatchLeases runs the process that ends exclusive tasks whose lease has run out; see lease.Watch.
func WatchLeases(dir string) error { return lease.Watch(dir) }

// leaseHost returns where the leases of the daemon with a data directory are.
func leaseHost(dataDir string) lease.Host {
	return lease.Host{Dir: runDir("leases", dataDir), Command: []string{os.Args[0], "system", "watchdog"}}
}

// renewLeases renews the leases of a node's exclusive tasks, if this manager still leads. An entry in the log
// proves that.
func (m *manager) renewLeases(ctx context.Context, nodeID string, taskIDs []string) []string {
	if m.raft.Barrier(ctx) != nil {
		return nil
	}
	return m.service.Renew(nodeID, taskIDs)
}
