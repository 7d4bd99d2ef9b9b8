package session

import (
	"strings"
	"time"
)

// refusedAsRemoved is part of the answer of managers, of all releases, to a node that was removed.
const refusedAsRemoved = "was removed from the cluster"

const removedAdvice = `this node was removed from the swarm, by "node rm" or its label shoal.remove-after: run "shoal swarm leave" here, then join again with a token`

// removalDelay is how long the refusals must last before they are logged as a removal. A manager that is behind
// gives the same answer to a node that has just joined.
const removalDelay = 2 * time.Second

// refusals are the answers of managers that do not know this node, since its last session.
type refusals struct {
	since  time.Time
	logged bool
}

// noteRemoval records whether a session ended because the node is no member any more, and logs that once.
func (c *Client) noteRemoval(err error, now time.Time) {
	if err == nil || !strings.Contains(err.Error(), refusedAsRemoved) {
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

// Removed says what to do if the managers refuse this node because it was removed; "" if they do not.
func (c *Client) Removed() string {
	if c.removed.Load() {
		return removedAdvice
	}
	return ""
}
