package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Server is a member of the raft group.
type Server struct {
	NodeID string
	Voter  bool
}

func servers(h *raft.Raft) []Server {
	f := h.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		out = append(out, Server{NodeID: string(s.ID), Voter: s.Suffrage == raft.Voter})
	}
	return out
}

// observeServers returns a channel that is notified when this node, as the leader, adds or removes a server.
func observeServers(h *raft.Raft) notify.Chan {
	changed := notify.NewChan()
	h.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.PeerObservation); ok {
			changed.Notify()
		}
		return false
	}))
	return changed
}

// Raft requires an address for every server. shoal passes the node ID as the address, and the dialer resolves
// the ID to a network address. As a result, the replicated configuration contains no IP addresses, and all
// managers can change their addresses at the same time.

// AddNonvoter adds a member that receives the log but has no vote.
func (r *Raft) AddNonvoter(ctx context.Context, nodeID string) error {
	return r.change(ctx, func(h *raft.Raft) error {
		return h.AddNonvoter(raft.ServerID(nodeID), raft.ServerAddress(nodeID), 0, 0).Error()
	})
}

// AddVoter makes a new or existing raft member a voter.
func (r *Raft) AddVoter(ctx context.Context, nodeID string) error {
	return r.change(ctx, func(h *raft.Raft) error {
		return h.AddVoter(raft.ServerID(nodeID), raft.ServerAddress(nodeID), 0, 0).Error()
	})
}

// RemoveServer removes a member. The caller must ensure that a quorum remains.
func (r *Raft) RemoveServer(ctx context.Context, nodeID string) error {
	return r.change(ctx, func(h *raft.Raft) error {
		return h.RemoveServer(raft.ServerID(nodeID), 0, 0).Error()
	})
}

func (r *Raft) change(ctx context.Context, call func(*raft.Raft) error) error {
	interrupted, err := r.await(ctx, perEntry, func(h *raft.Raft) error {
		if err := call(h); err != nil {
			return r.proposalError(err)
		}
		return nil
	})
	if interrupted {
		return &UnknownOutcomeError{Cause: err}
	}
	return err
}

// TransferLeadership transfers leadership to another voter. If nodeID is empty, the most up-to-date voter is
// chosen. Proposals are rejected until there is a new leader.
func (r *Raft) TransferLeadership(ctx context.Context, nodeID string) error {
	return r.query(ctx, func(h *raft.Raft) error { return r.transfer(h, nodeID) })
}

// transfer waits for pending proposals to commit before it transfers leadership. Otherwise raft would abandon
// the proposals, and their callers could not learn the outcome.
func (r *Raft) transfer(h *raft.Raft, nodeID string) error {
	r.leaving.Add(1)
	defer r.leaving.Add(-1)
	if err := h.Barrier(transferTimeout).Error(); err != nil {
		return err
	}
	if nodeID == "" {
		return h.LeadershipTransfer().Error()
	}
	return h.LeadershipTransferToServer(raft.ServerID(nodeID), raft.ServerAddress(nodeID)).Error()
}

// transferTimeout bounds how long earlier proposals may delay a leadership
// transfer.
const transferTimeout = time.Second
