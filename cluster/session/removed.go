package session

import "strings"

// refusedAsRemoved is part of the answer of managers, of all releases, to a node that was removed.
const refusedAsRemoved = "was removed from the cluster"

const removedAdvice = `this node was removed from the swarm, by "node rm" or its label shoal.remove-after: run "shoal swarm leave" here, then join again with a token`

// noteRemoval records whether a session ended because the node is no member any more, and logs that once.
func (c *Client) noteRemoval(err error) {
	if err != nil && strings.Contains(err.Error(), refusedAsRemoved) && !c.removed.Swap(true) {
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
