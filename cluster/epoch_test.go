package cluster

import (
	"testing"
	"time"
)

// TestEpochs checks that the epoch of a later restore or recovery supersedes the epoch of an earlier one,
// even if the clock is wrong and regardless of which release performed the operation.
func TestEpochs(t *testing.T) {
	now := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	const release = 40 // The number of bits of the raft term that the previous release used for counting elections.
	var (
		first    = EpochOf(7)
		forced   = EpochOf(1<<release + 3)
		again    = EpochOf(2<<release + 3)
		random   = EpochOf(0x812345 << release)
		random2  = EpochOf(0xbfffff << release)
		restored = NextEpoch(now)
		later    = NextEpoch(now.Add(time.Second))
	)
	for _, c := range []struct {
		name     string
		is, next Epoch
		replaced bool
	}{
		{"itself", restored, restored, false},
		{"a backup restored after the first managers were lost", first, restored, true},
		{"the same backup restored twice", restored, later, true},
		{"the first of these comes back", later, restored, false},
		{"recovered by the last release", first, forced, true},
		{"recovered by it once more", forced, again, true},
		{"recovered by the last release, then by this one", again, restored, true},
		{"restored by the last release", first, random, true},
		{"restored twice by the last release: the order is not known", random, random2, false},
		{"restored by the last release, perhaps after this one had restored it", random, restored, false},
		{"recovered by the last release after this one had restored it", restored, EpochOf((restored.term()>>release + 1) << release), true},
		{"restored while the clock was wrong", restored, NextEpoch(time.Unix(0, 0), restored), true},
		{"restored in the distant future", NextEpoch(now.AddDate(200, 0, 0)), NextEpoch(now), false},
	} {
		if got := c.is.ReplacedBy(c.next); got != c.replaced {
			t.Errorf("%s: %x replaced by %x: %v", c.name, c.is, c.next, got)
		}
	}
	if term := restored.term() + 1<<electionBits - 1; EpochOf(term) != restored {
		t.Errorf("elections end epoch %x", restored)
	}
}
