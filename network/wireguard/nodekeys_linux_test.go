package wireguard

import (
	"errors"
	"testing"
	"time"
)

// TestKeptKeys checks that a host that does not support encrypted overlay networks still has and rotates its
// key for the WireGuard network between nodes.
func TestKeptKeys(t *testing.T) {
	k := &NodeKeys{open: func() (*Keyring, error) { return nil, errors.New("no IPv6") }}
	if w := k.Public(); w.Key != "" {
		t.Fatalf("a key that nothing needs: %+v", w)
	}
	saved := Key{8, 1}
	var kept Key
	if err := k.Keep(saved, func(private Key) { kept = private }); err != nil || kept != saved {
		t.Fatalf("kept %v: %v", kept, err)
	}
	now := time.Now()
	for range 3 {
		known := k.Public()
		known.Error, now = "", now.Add(time.Minute)
		if _, err := k.Step(Facts{Now: now, Known: known, Since: now.Add(-2 * Daily.Period), AllUp: true}); err != nil {
			t.Fatal(err)
		}
		if w := k.Public(); w.Key != kept.PublicKey().String() || w.Works() {
			t.Fatalf("reports %+v, and has kept %s", w, kept.PublicKey())
		}
	}
	if used, _ := k.Keys(); kept == saved || used != (Key{}) {
		t.Errorf("rotated: %v; key for encrypted networks: %v", kept != saved, used != Key{})
	}
}
