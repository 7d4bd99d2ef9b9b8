package cluster

import "slices"

// Member describes a node and the raft membership that the leader wants it to have.
type Member struct {
	NodeID   string
	Manager  bool // Manager is true if the node should be a raft server.
	CaughtUp bool // CaughtUp is true if the node has all or nearly all log entries that this leader has committed.
}

// Step is one change to raft's membership. At most one field is set. If no field is set, there is nothing to do.
type Step struct {
	Add     string // Add is a node to add as a non-voter, which receives the log but has no vote.
	Promote string // Promote is a non-voter to make a voter.
	Remove  string
	// TransferLeadership is true if this leader must be removed, so another manager has to take over first.
	TransferLeadership bool
}

// NextStep compares raft's servers with the wanted members and returns the next membership change. The caller
// completes each change before the next, so that every quorum of the old membership overlaps every quorum of
// the new membership. Removals come first, because a dead server would count toward the quorum size in every
// later step.
func NextStep(self string, servers []Server, members []Member) Step {
	wanted := map[string]Member{}
	for _, m := range members {
		if m.Manager {
			wanted[m.NodeID] = m
		}
	}
	for _, s := range servers {
		if _, ok := wanted[s.NodeID]; !ok && s.NodeID != self {
			return Step{Remove: s.NodeID}
		}
	}
	for _, s := range servers {
		if m := wanted[s.NodeID]; !s.Voter && m.CaughtUp {
			return Step{Promote: s.NodeID}
		}
	}
	for _, m := range members {
		known := slices.ContainsFunc(servers, func(s Server) bool { return s.NodeID == m.NodeID })
		if m.Manager && !known {
			return Step{Add: m.NodeID}
		}
	}
	// The current leader is removed last, and only if another voter can take over.
	if _, ok := wanted[self]; !ok && slices.ContainsFunc(servers, func(s Server) bool { return s.Voter && s.NodeID != self }) {
		return Step{TransferLeadership: true}
	}
	return Step{}
}
