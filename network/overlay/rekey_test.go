package overlay

import (
	"testing"
	"time"

	"shoal/cluster/api"
	"shoal/network/wireguard"
)

func TestChangeOfKeys(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	keys := api.WireGuard{Key: "used", Next: "next"}
	for name, tc := range map[string]struct {
		peers map[string]api.Peer
		want  func(*wireguard.Facts)
	}{
		"alone":                {nil, func(*wireguard.Facts) {}},
		"others":               {map[string]api.Peer{"a": {}, "z": {WireGuard: api.WireGuard{Key: "k", Last: "l"}}}, func(*wireguard.Facts) {}},
		"one is down":          {map[string]api.Peer{"a": {}, "z": {Down: true}}, func(f *wireguard.Facts) { f.AllUp = false }},
		"an earlier changes":   {map[string]api.Peer{"a": {WireGuard: keys}}, func(f *wireguard.Facts) { f.Wait = true }},
		"a later changes, too": {map[string]api.Peer{"z": {WireGuard: keys}}, func(*wireguard.Facts) {}},
	} {
		s := &api.NodeState{
			Node:  &api.Node{Meta: api.Meta{ID: "m"}, WireGuard: api.WireGuard{Key: "used", Error: "for people"}, WireGuardSince: now.Add(-time.Hour)},
			Peers: tc.peers, WireGuardFrom: now.Add(-time.Minute),
		}
		want := wireguard.Facts{Now: now, Known: api.WireGuard{Key: "used"}, Since: now.Add(-time.Hour), Older: now.Add(-time.Minute), AllUp: true}
		tc.want(&want)
		if got := keyRotationFacts(s, now); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
