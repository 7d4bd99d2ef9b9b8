package docker

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/task"
)

// The task always listens on port 80, and for some time on port 21000.
func TestPortsOfAReadyTask(t *testing.T) {
	const never = 24 * time.Hour
	for name, c := range map[string]struct {
		opens, closes time.Duration
		transient     []uint16
	}{
		"a slow start":               {opens: time.Minute, closes: never},
		"a transfer in the start":    {opens: time.Minute, closes: 2 * time.Minute, transient: []uint16{21000}},
		"a transfer in progress":     {opens: 10 * time.Minute, closes: never, transient: []uint16{21000}},
		"a transfer after the start": {opens: 10 * time.Minute, closes: 11 * time.Minute, transient: []uint16{21000}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &listening{ports: []uint16{80, 21000}, started: time.Now(), within: readyWithin, state: map[uint16]portState{}}
				l.probe = func(_ context.Context, port uint16) portState {
					if age := time.Since(l.started); age > readyWithin {
						t.Errorf("the ready task got a connection to port %d after %s", port, age)
					}
					if port == 80 {
						return accepts
					}
					return refuses
				}
				l.sockets = func() ([]netip.AddrPort, time.Duration, error) {
					sockets := []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 80)}
					if age := time.Since(l.started); age >= c.opens && age < c.closes {
						sockets = append(sockets, netip.AddrPortFrom(netip.IPv4Unspecified(), 21000))
					}
					return sockets, listenWithin, nil
				}
				found, final := l.look(t.Context())
				for !final && time.Since(l.started) < time.Hour {
					time.Sleep(l.pause())
					found, final = l.look(t.Context())
				}
				ports := found.listening
				if !final || found.health != task.NoHealth || !slices.Equal(ports.Open, l.ports) || !slices.Equal(ports.Transient, c.transient) {
					t.Errorf("got %+v (final: %t), want both ports open, and the transient ports %v", ports, final, c.transient)
				}
			})
		})
	}
}
