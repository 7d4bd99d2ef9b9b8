package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's own VerifyLeader counts any response that arrives after the call. That includes a response that a
// follower sent before it elected another leader and that a network partition has delayed. Only a response to
// a request that was sent after the call proves that no other leader has committed anything.

// VerifyLeader confirms with a quorum that this node is still the leader. After it succeeds, the state that
// this node has applied is up to date. It writes a log entry only if no barrier has succeeded in the current
// term yet.
func (r *Raft) VerifyLeader(ctx context.Context) error {
	_, deposed := r.lead.get()
	want := confirmation{round: r.confirmations.round.Add(1)}
	var running *raft.Raft
	err := r.query(ctx, func(h *raft.Raft) error {
		running, want.term = h, h.CurrentTerm()
		return h.VerifyLeader().Error() // This call makes raft send heartbeats immediately.
	})
	if err != nil {
		return err
	}
	if r.barrierTerm.Load() != want.term {
		return r.Barrier(ctx) // Writing a raft barrier entry also proves leadership, because a quorum must confirm the entry.
	}
	for {
		answered := r.confirmations.answered.next()
		if r.confirmations.quorum(servers(running), r.nodeID, want) {
			return nil
		}
		select {
		case <-answered:
		// Check again, because a voter that has not responded may have been removed from raft.
		case <-time.After(r.cfg.ElectionTimeout):
		case <-deposed:
			return r.notLeader()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// confirmation records that a follower has accepted a request from the leader. term is the raft term of the
// request, and round is the number of VerifyLeader calls that had started when the request was sent.
type confirmation struct{ term, round uint64 }

// confirmations holds the latest leadership confirmation from each follower.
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

// quorum reports whether a majority of voters has confirmed the leader in the wanted term, in the wanted
// round or a later round.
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

// confirming is a raft transport that records leadership confirmations from followers. Pipelined requests
// bypass it, but heartbeats are never pipelined.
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
