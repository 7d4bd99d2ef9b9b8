package link

import (
	"testing"
	"time"
)

func TestAllowances(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		link                 Link
		trips, outage, stall time.Duration
	}{
		"unknown":             {Link{}, 0, 0, 0},
		"LAN":                 {Link{RoundTrip: 20 * ms}, 0, 0, 0},
		"LAN, with WireGuard": {Link{RoundTrip: ms, Underlay: true}, 0, 2000 * ms, 4000 * ms},
		"far":                 {Link{RoundTrip: 500 * ms}, 1000 * ms, 0, 5400 * ms},
		"far, with WireGuard": {Slower(Link{RoundTrip: 500 * ms}, Link{Underlay: true}), 1000 * ms, 3500 * ms, 7000 * ms},
	} {
		if trips, outage, stall := c.link.Trips(2), c.link.Outage(), c.link.Stall(3); trips != c.trips || outage != c.outage || stall != c.stall {
			t.Errorf("%s: got %s, %s and %s; want %s, %s and %s", name, trips, outage, stall, c.trips, c.outage, c.stall)
		}
	}
}
