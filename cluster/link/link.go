// Package link computes how much longer timeouts must be on the network path to another node than in a LAN.
// Gossip measures the paths. The timeouts of gossip probes, raft, sessions and requests are derived from
// these measurements.
package link

import "time"

// Link holds the known properties of the network path to another node. The zero Link describes a LAN.
type Link struct {
	// RoundTrip is the minimum of the recently measured round-trip times, or 0 if none was measured.
	RoundTrip time.Duration
	// Underlay is set if the path goes through the WireGuard network between nodes.
	Underlay bool
}

const (
	// near is the longest round-trip time that does not extend any timeout.
	near = 20 * time.Millisecond
	// reroute is how long the WireGuard network needs to find a first path or to replace a path, in addition
	// to three round trips. The value is 1.5 s plus a margin.
	reroute = 2 * time.Second
	// minRetransmit is the time that Linux adds to the round-trip time before TCP retransmits a packet.
	minRetransmit = 200 * time.Millisecond
)

// Unknown returns the Link to assume for a network path that is used before it can be measured.
func Unknown() Link { return Link{RoundTrip: 500 * time.Millisecond} }

// Far reports whether the round-trip time is longer than in a LAN.
func (l Link) Far() bool { return l.RoundTrip > near }

// Trips returns the time of n round trips, or 0 in a LAN.
func (l Link) Trips(n int) time.Duration {
	if !l.Far() {
		return 0
	}
	return time.Duration(n) * l.RoundTrip
}

// Outage returns how long all packets on the path may be lost even though the node is reachable, for example
// while WireGuard switches to another path.
func (l Link) Outage() time.Duration {
	if !l.Underlay {
		return 0
	}
	return reroute + l.Trips(3)
}

// Stall returns how long a TCP connection may deliver no data because of an outage, or because one packet is
// lost the given number of times in a row. TCP doubles its retransmission delay with each attempt, so it may
// notice the end of an outage only after twice the outage's duration.
func (l Link) Stall(losses int) time.Duration {
	var lost time.Duration
	if l.Far() {
		lost = l.RoundTrip + (1<<losses-1)*(l.RoundTrip+minRetransmit)
	}
	return max(lost, 2*l.Outage())
}

// Slower returns a Link that is at least as slow as both of the given links.
func Slower(a, b Link) Link {
	return Link{RoundTrip: max(a.RoundTrip, b.RoundTrip), Underlay: a.Underlay || b.Underlay}
}
