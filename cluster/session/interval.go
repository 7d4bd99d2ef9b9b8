package session

import "time"

// timing is how often both ends of a session send heartbeats.
type timing struct {
	// period is the cluster's heartbeat period, which determines how long a node may be
	// silent.
	period time.Duration
	// longer is the interval between two heartbeats if it is longer than usual, else 0.
	longer time.Duration
	// metered is set if the leader only answers the node's heartbeats; see metered.go.
	metered bool
}

// sessionLosses is how often in a row a packet of a session may be lost. Waiting that long costs
// little, as gossip finds a lost host earlier.
const sessionLosses = 5

// beatsPerPeriod is how many heartbeats a node usually sends per heartbeat period of the
// cluster. Several in it detect a silence early.
const beatsPerPeriod = 10

// interval returns the time between two heartbeats.
func (t timing) interval() time.Duration { return max(t.longer, t.period/beatsPerPeriod) }

// patience returns how long a node waits for a sign of the leader before it looks for
// another one. A false alarm only costs a reconnection.
func (t timing) patience() time.Duration {
	if t.metered {
		return t.longer + MaxMissedPeriods*t.period
	}
	return max(leaderPatience*t.period/beatsPerPeriod, leaderPatience/2*t.longer)
}

// leaderPatience is how many of the leader's heartbeats may be missing; half as many if
// they are rare.
const leaderPatience = 6

// A leader of many nodes would be busy with heartbeats alone, so they become rarer.
const (
	usualInterval = 800 // nodes up to which heartbeats come as usual
	maxSlowdown   = 4
)

// slowdown returns how many times rarer heartbeats are with a number of sessions. It
// changes back later than it changed, as each change is sent to all nodes.
func slowdown(now, sessions int) int {
	for now < maxSlowdown && sessions > usualInterval*now {
		now *= 2
	}
	for now > 1 && sessions < usualInterval*now/4 {
		now /= 2
	}
	return now
}

// connectTime is what each node adds to the time that all need to connect to a new leader.
const connectTime = 5 * time.Millisecond

// grace returns how much longer than usual nodes may be silent after a change of leaders:
// with many of them, the last ones notice late and wait for the others.
func grace(period time.Duration, nodes int) time.Duration {
	d := time.Duration(nodes) * connectTime
	if n := slowdown(1, nodes); n > 1 {
		d += timing{period: period, longer: time.Duration(n) * period / beatsPerPeriod}.patience()
	}
	return d
}

// timing returns how often this session should send heartbeats.
func (c *conn) timing() timing {
	return c.server.slowed(timingOf(c.server.cfg.Store.View(), c.nodeID, c.server.heartbeat()))
}

// slowed returns a timing for the present number of sessions.
func (s *Server) slowed(t timing) timing {
	if n := s.slowdown.Load(); n > 1 && !t.metered {
		t.longer = t.interval() * time.Duration(n)
	}
	return t
}

// countSessions adapts the heartbeats to their number. The caller holds s.mu.
func (s *Server) countSessions() {
	s.slowdown.Store(int64(slowdown(max(1, int(s.slowdown.Load())), len(s.sessions))))
}
