package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// A follower of raft notices that its leader is lost when it has received nothing for one
// to two election timeouts. Often it can know earlier, see leaderSigns. Then the followers
// elect another leader without waiting for raft's timers, see leaderWatch.

// leaderSigns is what a follower can see of its leader.
type leaderSigns struct {
	silent     time.Duration // since its last message
	streams    int           // that it has open to this node
	roundTrip  time.Duration // to its host
	outage     time.Duration // for which the path to its host may lose all packets
	refused    bool          // its host answered last that no process listens on its port
	unanswered time.Duration // how long its host has answered no connection attempt
}

// lost reports whether the leader is lost, and why. There are two proofs:
//
//   - Its process is dead: all its connections are closed, and its host, which answers,
//     refuses new ones. A process that is paused, starved or has a full accept queue
//     refuses none. One that restarts is no leader any more.
//   - Its host is lost: it has sent nothing for a whole election timeout, and its kernel,
//     which answers for a busy process, does not answer either. Such a leader has
//     lost its lease.
//
// Whether only this node lost the leader, the others know: they vote only if they find it
// lost, too.
func (s leaderSigns) lost(timeout time.Duration) (why string) {
	switch {
	case s.refused:
		if s.streams == 0 {
			return "its process has ended"
		}
	case s.silent >= timeout && s.unanswered >= max(timeout/2, 3*s.roundTrip, s.outage):
		return "its host does not answer"
	}
	return ""
}

// suspicious returns how long a leader may be silent before a follower probes its host.
// Heartbeats come every tenth to fifth of an election timeout, and a round trip later.
func (s leaderSigns) suspicious(timeout time.Duration) time.Duration {
	return timeout/2 + 2*s.roundTrip
}

// votePlan is how a follower gets votes after the leader is lost.
type votePlan struct {
	voters []raft.Server // to ask: all but this node and the lost leader
	needed int           // votes of others
	turn   int           // the number of voters that should ask first
	delay  time.Duration // that slow links add to a turn
}

// planVote returns ok if this node may be elected. The followers take turns, in
// the order in which all know them, so that they do not split the votes.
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

// turnTime is how long a follower has to ask for votes before it is the next one's turn.
const turnTime = 50 * time.Millisecond

// candidate is another follower that has asked for votes.
type candidate struct {
	asked  time.Time
	behind bool // its log is shorter than this node's, which therefore refuses
}

// starts returns when this node asks for votes itself.
func (p votePlan) starts(lost time.Time, other candidate, timeout time.Duration) time.Time {
	switch {
	case other.asked.IsZero():
		return lost.Add(time.Duration(p.turn) * (turnTime + p.delay))
	case other.behind:
		return lost
	default: // it is being elected, which takes several writes to disks
		return other.asked.Add(timeout/2 + 2*p.delay)
	}
}
