package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// Quorum says whether a manager is in contact with a majority of the managers.
type Quorum int

const (
	// QuorumPresent means that the manager knows a leader.
	QuorumPresent Quorum = iota
	// QuorumUnknown means that raft is starting, or that an election may still produce a leader.
	QuorumUnknown
	// QuorumLost means that the manager has had no leader for longer than an election takes.
	QuorumLost
)

// minElectionWait is the shortest time without a leader after which the quorum counts as lost.
const minElectionWait = 5 * time.Second

// Quorum returns this manager's view of the quorum. The other managers may have a quorum without this manager.
func (r *Raft) Quorum() Quorum {
	h, err := r.begin()
	if err != nil {
		return QuorumUnknown
	}
	if _, leader := h.LeaderWithID(); leader != "" {
		return QuorumPresent
	}
	// On slow links the timeouts are longer, and raft waits for up to twice each of them.
	timeouts := h.ReloadableConfig()
	wait := max(minElectionWait, 2*(timeouts.HeartbeatTimeout+timeouts.ElectionTimeout))
	if since := r.leaderlessSince.Load(); since == nil || time.Since(*since) < wait {
		return QuorumUnknown
	}
	return QuorumLost
}

// observeLeader makes raft send each change of the known leader to a channel, whose reader must call noteLeader.
func (r *Raft) observeLeader(h *raft.Raft, observed chan raft.Observation) {
	started := new(time.Now())
	r.leaderlessSince.Store(started)
	h.RegisterObserver(raft.NewObserver(observed, true, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	if _, leader := h.LeaderWithID(); leader != "" {
		r.leaderlessSince.CompareAndSwap(started, nil)
	}
}

func (r *Raft) noteLeader(o raft.LeaderObservation) {
	if o.LeaderID == "" {
		r.leaderlessSince.Store(new(time.Now()))
	} else {
		r.leaderlessSince.Store(nil)
	}
	r.pauses.reset() // Raft waits for its replication when it shuts down.
	r.leaderSeen.fire()
}
