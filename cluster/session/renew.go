package session

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// renewal is a node's request to renew the leases of exclusive tasks, or the leader's reply, which lists the
// tasks whose leases were renewed. Renewals use the session because a node has a session only with a leader
// that it recognizes.
type renewal struct {
	Number uint64   // Number is the sequence number of the request.
	Tasks  []string `json:",omitempty"`
}

// pendingRenewal is a lease renewal request that the leader has not answered yet.
type pendingRenewal struct {
	renewal
	sent   bool // sent is true if the request was sent in the current session.
	answer chan []string
}

// Renew asks the leader to renew the leases of the given tasks, and returns the tasks whose leases were
// renewed. The request is repeated in each new session until it is answered or ctx is done. Renew must not be
// called concurrently.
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

// takeRenewal returns the frame for a lease renewal request that still has to be sent. The caller must hold the lock.
func (o *Outbox) takeRenewal() []nodeFrame {
	if o.renewal == nil || o.renewal.sent {
		return nil
	}
	o.renewal.sent = true
	return []nodeFrame{{Renew: &o.renewal.renewal}}
}

// renewed delivers the leader's reply to the pending lease renewal request. Replies to earlier requests are
// ignored, because they would extend the leases too far.
func (o *Outbox) renewed(r *renewal) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.renewal != nil && o.renewal.Number == r.Number {
		o.renewal.answer <- r.Tasks
		o.renewal = nil
	}
}

// renew handles a lease renewal request in a new goroutine of g, because the renewal waits for a raft quorum
// and the session must keep reading heartbeats in the meantime.
func (c *conn) renew(g *errgroup.Group, r *renewal) {
	if c.renewing.Swap(true) {
		return // Ignore overlapping requests. Nodes wait for the reply before they send another request.
	}
	g.Go(func() error {
		answer := &renewal{r.Number, c.server.cfg.Renew(c.ctx, c.nodeID, slices.DeleteFunc(r.Tasks, c.isFenced))}
		c.renewing.Store(false)
		c.send(leaderFrame{Renewed: answer}) // If the session has ended, the node repeats the request in its next session.
		return nil
	})
}
