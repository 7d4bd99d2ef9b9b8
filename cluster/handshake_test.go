package cluster

import (
	"strings"
	"testing"
	"time"

	"shoal/cluster/ca"
)

func TestWrongClocksAreNamed(t *testing.T) {
	a := newAuthority(t, "c1")
	client := NewPort(PortConfig{Credentials: a.issue("w1", ca.RoleWorker, time.Now())})
	for want, issued := range map[string]time.Duration{
		"the clock of this machine is behind the managers' clocks by": 48 * time.Hour,
		"has expired, or the clock of this machine is ahead":          -ca.DefaultNodeValidity - time.Minute,
	} {
		server := startPort(t, PortConfig{Credentials: a.issue("m1", ca.RoleManager, time.Now().Add(issued))})
		if _, err := client.Dial(t.Context(), server.Addr().String(), ProtocolHTTP, ca.Peer{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("issued in %s: %v", issued, err)
		}
	}
}

func TestHandshakeTimeoutFollowsRoundTrip(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{
		0:                      5 * time.Second,
		time.Millisecond:       5 * time.Second,
		500 * time.Millisecond: 16 * time.Second,
		time.Minute:            16 * time.Second,
	} {
		if got := handshakeTimeout(roundTrip); got != want {
			t.Errorf("round trip %s: got %s, want %s", roundTrip, got, want)
		}
	}
}
