package session

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const removedAdvice = `this node was removed from the swarm, either by "node rm" or because of its label shoal.remove-after: run "shoal swarm leave" here, then join again with a token`

// removalDelay is how long managers must keep rejecting this node before the node logs that it was removed. A
// manager whose state lags behind gives the same error to a node that has just joined.
const removalDelay = 2 * time.Second

// refusals tracks the rejections, since this node's last session, from managers that do not recognize the node.
type refusals struct {
	since  time.Time
	logged bool
}

// noteRemoval records whether a session ended because the node is no longer a cluster member, and logs the
// removal once.
func (c *Client) noteRemoval(err error, now time.Time) {
	if api.ReasonOf(err).Code != api.ReasonNodeRemoved {
		return
	}
	if !c.removed.Swap(true) {
		c.refusals = refusals{since: now}
	}
	if !c.refusals.logged && now.Sub(c.refusals.since) >= removalDelay {
		c.refusals.logged = true
		c.log.Error(removedAdvice)
	}
}

// Removed returns instructions for the user if the managers reject this node because it was removed from the
// cluster. Otherwise it returns "".
func (c *Client) Removed() string {
	if c.removed.Load() {
		return removedAdvice
	}
	return ""
}
