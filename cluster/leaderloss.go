package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// A raft follower normally detects that its leader has failed only after it has received nothing for one to
// two election timeouts. The failure can often be detected earlier; see leaderObservations. The followers then elect
// a new leader without waiting for raft's timers; see leaderWatch.

// leaderObservations holds a follower's observations about whether its leader is alive.
type leaderObservations struct {
	silent    time.Duration // the time since the leader's last message
	streams   int           // the number of connections that the leader has open to this node
	roundTrip time.Duration // the round-trip time to the leader's host
	outage    time.Duration // how long the network path to the leader's host may drop all packets during a normal outage
	// true if the leader's host refused the last connection attempt, because no process listens on the port
	refused    bool
	unanswered time.Duration // how long the leader's host has not answered any connection attempt
}

// lost returns the reason why the leader is considered failed, or "" if it is not. There are two kinds of proof:
//
//   - The leader's process is dead: all its connections are closed, and its host answers but refuses new
//     connections. A process that is paused, is starved of CPU or has a full accept queue does not refuse
//     connections. A process that restarts is no longer the leader.
//   - The leader's host has failed: it has sent nothing for a whole election timeout, and its kernel, which
//     would answer even if the process were busy, does not answer either. Such a leader has lost its lease.
//
// If only this node has lost contact with the leader, the other followers prevent an election, because they
// vote only if they also consider the leader failed.
func (s leaderObservations) lost(timeout time.Duration) (why string) {
	switch {
	case s.refused:
		if s.streams == 0 {
			return "the leader's process has exited"
		}
	case s.silent >= timeout && s.unanswered >= max(timeout/2, 3*s.roundTrip, s.outage):
		return "the leader's host does not answer"
	}
	return ""
}

// suspicious returns how long a leader may send nothing before a follower probes the leader's host.
// Heartbeats are sent every sixth of an election timeout, and are delayed by one more round trip.
func (s leaderObservations) suspicious(timeout time.Duration) time.Duration {
	return timeout/2 + 2*s.roundTrip
}

// votePlan describes which voters a follower asks for votes after the leader has failed, and when.
type votePlan struct {
	voters []raft.Server // the voters to ask, which are all voters except this node and the failed leader
	needed int           // the number of votes that are needed from other nodes
	turn   int           // the number of voters whose turn to request votes comes before this node's turn
	delay  time.Duration // the extra time that each turn gets on slow network links
}

// planVote plans how this node requests votes after the leader has failed. ok is true if this node can be
// elected. To avoid a split vote, the followers take turns in the order of the raft server list, which is the
// same on all of them.
func planVote(servers []raft.Server, self, lost raft.ServerID) (p votePlan, ok bool) {
	voters := 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch s.ID {
		case self:
			ok = true
		case lost:
		default:
			p.voters = append(p.voters, s)
			if !ok {
				p.turn++
			}
		}
	}
	p.needed = voters / 2
	return p, ok
}

// turnTime is how long a follower has to request votes before the next follower's turn begins.
const turnTime = 50 * time.Millisecond

// candidate is another follower that has asked for votes.
type candidate struct {
	asked  time.Time
	behind bool // true if the candidate's raft log is shorter than this node's log, so this node refuses to vote for it
}

// starts returns the time at which this node should start requesting votes for itself.
func (p votePlan) starts(lost time.Time, other candidate, timeout time.Duration) time.Time {
	switch {
	case other.asked.IsZero():
		return lost.Add(time.Duration(p.turn) * (turnTime + p.delay))
	case other.behind:
		return lost
	default: // The other candidate is probably being elected, which takes several disk writes.
		return other.asked.Add(timeout/2 + 2*p.delay)
	}
}
