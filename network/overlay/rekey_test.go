package overlay

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/wireguard"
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

// switchingKeys switches to its next key at the first step, and then closes switched.
type switchingKeys struct {
	keys
	switched chan struct{}
}

func (k switchingKeys) Step(wireguard.Facts) (bool, error) {
	close(k.switched)
	return true, nil
}

func (k switchingKeys) Public() api.WireGuard {
	select {
	case <-k.switched:
		return api.WireGuard{Key: "new", Last: "old"}
	default:
		return api.WireGuard{Key: "old", Next: "new"}
	}
}

func TestKeyIsNotPublishedDuringAStep(t *testing.T) {
	ring := switchingKeys{switched: make(chan struct{})}
	o := New(zap.NewNop(), WithEncryption(nil, ring))

	o.mu.Lock() // Another change of the kernel's configuration is still running.
	done := make(chan error)
	go func() { done <- o.stepKeys(t.Context(), &api.NodeState{Node: &api.Node{}}) }()
	<-ring.switched
	if got := o.WireGuard().Key; got != "old" {
		t.Errorf("before the device is configured, the published key is %q", got)
	}

	o.mu.Unlock()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got := o.WireGuard().Key; got != "new" {
		t.Errorf("after the step, the published key is %q", got)
	}
}
