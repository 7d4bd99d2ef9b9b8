package gossip

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestRotation simulates three days of gossip key rotation. At every step, a node with the previous step's
// keys and a node with the current keys must be able to decrypt each other's packets. A different key must be
// used for encryption each day.
func TestRotation(t *testing.T) {
	now := time.Unix(0, 0)
	keys, since := []Key{NewKey()}, now
	opens := func(ring []Key, k Key) bool {
		return slices.ContainsFunc(ring, func(o Key) bool { return bytes.Equal(o, k) })
	}
	sealed := [][]byte{keys[0]}
	var steps uint64
	for now.Before(time.Unix(0, 0).Add(3*keyLife + time.Hour)) {
		next, wait := NextKeys(keys, steps, since, now)
		if next == nil {
			if wait <= 0 {
				t.Fatalf("nothing to do, and no wait, after %s", now.Sub(since))
			}
			now = now.Add(wait)
			continue
		}
		if !opens(keys, next[0]) || !opens(next, keys[0]) {
			t.Fatalf("a gap between %x and %x", keys, next)
		}
		if !bytes.Equal(sealed[len(sealed)-1], next[0]) {
			sealed = append(sealed, next[0])
		}
		keys, since = next, now
		steps++
	}
	if len(sealed) != 4 || steps != 9 || len(keys) != 1 {
		t.Fatalf("%d keys sealed, %d steps, %d keys left", len(sealed), steps, len(keys))
	}
}

// TestRotationKeepsItsTimeUnderAnotherLeader checks that a leader change does not reset the gossip key
// rotation schedule, because the age of the keys is stored in the cluster state.
func TestRotationKeepsItsTimeUnderAnotherLeader(t *testing.T) {
	for age, keys := range map[time.Duration]int{23 * time.Hour: 1, 25 * time.Hour: 2} {
		s := store.New()
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, GossipKeys: []secret.Bytes{secret.NewBytes(NewKey())}, GossipKeysSince: time.Now().Add(-age)})
		})
		if err != nil {
			t.Fatal(err)
		}
		wait, err := rotate(t.Context(), s)
		if c := s.View().Cluster(); err != nil || wait > time.Hour || len(c.GossipKeys) != keys || c.GossipStep != uint64(keys-1) {
			t.Errorf("after %s: %d keys after %d steps, the next in %s, %v", age, len(c.GossipKeys), c.GossipStep, wait, err)
		}
	}
}
