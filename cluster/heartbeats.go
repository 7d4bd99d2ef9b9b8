package cluster

import (
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// Raft has a heartbeat timer with a random delay for each follower, so each heartbeat would wake the leader
// separately. Instead, the leader triggers the heartbeats to all followers together, at the moments of package poll.
// Raft's own timers are set so that they expire only if a trigger is late; see planTimeouts.

// heartbeatsPerTimeout is how many heartbeats the leader sends in one election timeout, which is one heartbeat every 50 ms
// by default. With fewer, a heartbeat that TCP has to retransmit would arrive after the timeout.
const heartbeatsPerTimeout = 6

// sendHeartbeats triggers the heartbeats whenever this node leads other servers, until stop is closed.
func (r *Raft) sendHeartbeats(h *raft.Raft, stop <-chan struct{}) {
	trigger, ok := heartbeatTrigger(h)
	if !ok {
		r.log.Error("the raft library has no channel that triggers heartbeats; using its slower timers")
		return
	}
	serversChanged := observeServers(h)
	interval := r.cfg.ElectionTimeout / heartbeatsPerTimeout
	for {
		changed := r.leaderSeen.next()
		var due <-chan time.Time
		if _, leader := h.LeaderWithID(); string(leader) == r.nodeID && len(servers(h)) > 1 {
			due = poll.Next(interval)
		}
		select {
		case <-due:
			r.pauses.noteHeartbeatsDue()
			select {
			case trigger <- struct{}{}:
			default: // Raft has not taken the previous trigger yet.
			}
		case <-serversChanged:
		case <-changed:
		case <-stop:
			return
		}
	}
}

// heartbeatTrigger returns raft's internal channel that makes a leader send a heartbeat to each follower.
// TestHeartbeatsAreSentTogether fails if a new version of raft does not have it.
//
// VerifyLeader also sends heartbeats, but it is not safe to call all the time. If one of its heartbeats is delayed
// until this node leads a later term, the follower's refusal ends that term.
func heartbeatTrigger(h *raft.Raft) (trigger chan<- struct{}, ok bool) {
	field := reflect.ValueOf(h).Elem().FieldByName("leaderNotifyCh")
	if !field.IsValid() || field.Type() != reflect.TypeFor[chan struct{}]() {
		return nil, false
	}
	return *(*chan struct{})(field.Addr().UnsafePointer()), true
}
