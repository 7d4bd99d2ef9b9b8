package session

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// Some sessions gain nothing from ten heartbeats per period, and have sparse heartbeats. The leader sends its own
// heartbeat in reply to the node's, which saves a wake-up and a TCP acknowledgment. No change waits for a
// sparse heartbeat. The node is only told a longer interval, which all releases understand.

const (
	// underlayInterval is the heartbeat interval in the WireGuard network. There, gossip needs 2.5 s to find a
	// host unreachable, and by then the heartbeats of all nodes that failed together must be late.
	// With a longer interval, nodes would also wait longer for a silent leader.
	underlayInterval = time.Second
	// maxSparseNodes is the size of the largest cluster with sparse heartbeats. The leader of a larger cluster
	// saves more by sending changes together with its heartbeats.
	maxSparseNodes = 100
)

// timingIn returns the session's heartbeat timing, before any adjustment for the size of the cluster.
func (c *conn) timingIn(v *store.View) timing {
	t := timingOf(v, c.nodeID, c.server.heartbeat())
	n, known := v.Nodes.Get(c.nodeID)
	switch {
	case !known || t.period < defaultHeartbeat: // The user has asked for frequent heartbeats.
	case c.isOnlyNode(v):
		t.longer, t.sparse = t.period, true
	case n.Underlay.Addr.IsValid() && t.interval() < underlayInterval && v.Nodes.Len() <= maxSparseNodes:
		t.longer, t.sparse = underlayInterval, true
	}
	return t
}

// isOnlyNode reports whether this is the leader's session with itself in a cluster of one node.
func (c *conn) isOnlyNode(v *store.View) bool {
	return v.Nodes.Len() == 1 && c.server.isOwnHost(c.candidate.Machine)
}

// sparseAllowance returns how much older than usual the last heartbeat may be when an outage begins. Adding it to a
// timeout keeps the length of the outages that a node survives.
func (t timing) sparseAllowance() time.Duration {
	if !t.sparse {
		return 0
	}
	return t.interval() - t.period/beatsPerPeriod
}

// isSparse reports whether the node was told to send sparse heartbeats.
func (c *conn) isSparse() bool {
	t := c.told.Load()
	return t != nil && t.sparse
}
