// Package link says how much longer timeouts have to be on the path to another node than in a
// LAN. Gossip measures the paths; its own probes, raft, sessions and requests follow them.
package link

import "time"

// Link is what is known of the path to another node. The zero Link is that of a LAN.
type Link struct {
	// RoundTrip is the shortest of the last round trips; 0 if none was measured.
	RoundTrip time.Duration
	// Underlay is set if the path is one of the WireGuard network between nodes.
	Underlay bool
}

const (
	// near is the longest round trip that changes no timeout.
	near = 20 * time.Millisecond
	// reroute is how long the WireGuard network needs to replace a path, or to find the first one,
	// besides three round trips: 1.5 s, and a margin.
	reroute = 2 * time.Second
	// minRetransmit is what Linux adds to the round trip before TCP sends a packet again.
	minRetransmit = 200 * time.Millisecond
)

// Unknown returns what to assume of a path that is used before anything can measure it.
func Unknown() Link { return Link{RoundTrip: 500 * time.Millisecond} }

// Far reports whether the round trip is longer than in a LAN.
func (l Link) Far() bool { return l.RoundTrip > near }

// Trips returns the time of n round trips, or 0 in a LAN.
func (l Link) Trips(n int) time.Duration {
	if !l.Far() {
		return 0
	}
	return time.Duration(n) * l.RoundTrip
}

// Outage returns how long all packets may be lost although the node can be reached.
func (l Link) Outage() time.Duration {
	if !l.Underlay {
		return 0
	}
	return reroute + l.Trips(3)
}

// Stall returns how long a TCP connection may deliver nothing if an outage comes, or if one
// packet is lost several times in a row. TCP doubles its pause with each attempt, so it may
// also notice the end of an outage only after twice its time.
func (l Link) Stall(losses int) time.Duration {
	var lost time.Duration
	if l.Far() {
		lost = l.RoundTrip + (1<<losses-1)*(l.RoundTrip+minRetransmit)
	}
	return max(lost, 2*l.Outage())
}

// Slower returns a Link that is as slow as each of two.
func Slower(a, b Link) Link {
	return Link{RoundTrip: max(a.RoundTrip, b.RoundTrip), Underlay: a.Underlay || b.Underlay}
}
