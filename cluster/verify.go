package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's own VerifyLeader counts any answer that arrives after the call, also one that a follower gave before
// it elected another leader, and that a partition has held up. Only an answer to a request that was sent after
// the call shows that nothing was committed elsewhere.

// VerifyLeader confirms with a quorum that this node still leads. After it, the state that this node has applied
// is current. It needs a log entry only if this leadership has had no barrier yet.
func (r *Raft) VerifyLeader(ctx context.Context) error {
	_, deposed := r.lead.get()
	want := confirmation{round: r.confirmations.round.Add(1)}
	var running *raft.Raft
	err := r.query(ctx, func(h *raft.Raft) error {
		running, want.term = h, h.CurrentTerm()
		return h.VerifyLeader().Error() // sends heartbeats at once
	})
	if err != nil {
		return err
	}
	if r.barrierTerm.Load() != want.term {
		return r.Barrier(ctx) // which a quorum confirms, too
	}
	for {
		answered := r.confirmations.answered.next()
		if r.confirmations.quorum(servers(running), r.nodeID, want) {
			return nil
		}
		select {
		case <-answered:
		case <-time.After(r.cfg.ElectionTimeout): // a voter that has not answered may have been removed
		case <-deposed:
			return r.notLeader()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// confirmation says that a follower has accepted a request of a term, which was sent after so many calls of
// VerifyLeader had begun.
type confirmation struct{ term, round uint64 }

// confirmations has the latest one of each follower.
type confirmations struct {
	round    atomic.Uint64
	answered signal

	mu     sync.Mutex
	latest map[string]confirmation // by node ID
}

func (c *confirmations) add(nodeID string, got confirmation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if had := c.latest[nodeID]; got.term < had.term || got.term == had.term && got.round <= had.round {
		return
	}
	if c.latest == nil {
		c.latest = map[string]confirmation{}
	}
	c.latest[nodeID] = got
	c.answered.fire()
}

// quorum reports whether most voters have confirmed the leader in a term, in a round or a later one.
func (c *confirmations) quorum(members []Server, leader string, want confirmation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	voters, votes := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if got := c.latest[m.NodeID]; m.NodeID == leader || got.term == want.term && got.round >= want.round {
			votes++
		}
	}
	return votes > voters/2
}

// confirming is a transport that records confirmations. Pipelines bypass it, but heartbeats never use one.
type confirming struct {
	*fence
	to *confirmations
}

// AppendEntries implements raft.Transport.
func (c confirming) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := confirmation{req.Term, c.to.round.Load()}
	err := c.fence.AppendEntries(id, at, req, resp)
	if err == nil && resp.Success {
		c.to.add(string(id), sent)
	}
	return err
}
