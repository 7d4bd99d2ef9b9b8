package session

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// renewal is a node's request to renew the leases of exclusive tasks, or the leader's answer with those
// that it renewed. It goes through the session because a node has one only with a leader that it follows.
type renewal struct {
	Number uint64   // of the request
	Tasks  []string `json:",omitempty"`
}

// pendingRenewal is a request without an answer.
type pendingRenewal struct {
	renewal
	sent   bool // in this session
	answer chan []string
}

// Renew asks the leader to renew the leases of tasks, and returns those for which it did. It asks in
// each session until one answers, or ctx ends. Calls must not overlap.
func (o *Outbox) Renew(ctx context.Context, taskIDs []string) ([]string, error) {
	answer := make(chan []string, 1)
	o.mu.Lock()
	o.renewals++
	o.renewal = &pendingRenewal{renewal: renewal{o.renewals, taskIDs}, answer: answer}
	o.mu.Unlock()
	o.ready.Notify()
	select {
	case renewed := <-answer:
		return renewed, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// takeRenewal returns the frame of a request that is due. The caller has the lock.
func (o *Outbox) takeRenewal() []nodeFrame {
	if o.renewal == nil || o.renewal.sent {
		return nil
	}
	o.renewal.sent = true
	return []nodeFrame{{Renew: &o.renewal.renewal}}
}

// renewed passes on the leader's answer. One to an earlier request would make leases too long.
func (o *Outbox) renewed(r *renewal) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.renewal != nil && o.renewal.Number == r.Number {
		o.renewal.answer <- r.Tasks
		o.renewal = nil
	}
}

// renew answers a request in a goroutine of g: it waits for a quorum, and heartbeats must be read meanwhile.
func (c *conn) renew(g *errgroup.Group, r *renewal) {
	if c.renewing.Swap(true) {
		return // nodes wait for the answer before they ask again
	}
	g.Go(func() error {
		answer := &renewal{r.Number, c.server.cfg.Renew(c.ctx, c.nodeID, r.Tasks)}
		c.renewing.Store(false)
		c.send(leaderFrame{Renewed: answer}) // if the session has ended, the node asks again in its next
		return nil
	})
}
