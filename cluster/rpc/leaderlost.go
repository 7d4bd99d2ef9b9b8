package rpc

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
)

// Reachability reports whether the hosts of other nodes are reachable, as determined by gossip.
type Reachability interface {
	Unreachable(nodeID string) bool
	// Watch returns a channel that is notified whenever a node's reachability may have changed, until stop is called.
	Watch() (news <-chan struct{}, stop func())
}

// LeaderLost blocks until the manager that LeaderTransport last chose is known to be lost, and then returns
// an error. On a manager, this happens when raft has a different leader. On a worker, it happens when the
// leader's host becomes unreachable. Otherwise the connection to the lost host would stay open until it times
// out, and meanwhile the new leader could not distinguish this node from nodes that have also failed.
func (c *Client) LeaderLost(ctx context.Context) error {
	asked, _ := c.asked.Load().(string)
	if raft := c.cfg.Cluster.Raft; raft != nil {
		next, err := raft.NextLeader(ctx, asked)
		if err != nil {
			return err
		}
		return fmt.Errorf("manager %s is now the leader", next)
	}
	if c.cfg.Reach == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	news, stop := c.cfg.Reach.Watch()
	defer stop()
	reached := false
	for {
		lost := c.cfg.Reach.Unreachable(asked)
		if lost && reached {
			return errors.New("the leader's host cannot be reached")
		}
		// React only to a change from reachable to unreachable, because the session with the leader may work
		// even if gossip does not.
		reached = !lost
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-news:
		}
	}
}

// nextReachable returns the next manager to try. It skips managers whose host is unreachable, unless all
// managers are unreachable.
func (c *Client) nextReachable() (p swarm.Peer, announced, ok bool) {
	for range max(1, len(c.cfg.Managers.List())) {
		p, announced, ok = c.cfg.Managers.next()
		if !ok || c.cfg.Reach == nil || !c.cfg.Reach.Unreachable(p.NodeID) {
			break
		}
	}
	return p, announced, ok
}
