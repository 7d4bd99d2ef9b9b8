package backups

import (
	"fmt"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestFirstEstimateHasChanges checks that a volume that is written to all the time is not estimated at zero bytes.
func TestFirstEstimateHasChanges(t *testing.T) {
	const added = 1000
	began := time.Now()
	f := &follower{}
	f.stored.At = began
	c := &chain{head: "base", headBase: "base", data: Data{Snapshot: "base"}}
	for passed := time.Duration(0); f.status.MeasuredFor == 0 && passed < time.Minute; passed += time.Second {
		if passed > 0 && passed%api.MomentEvery == 0 {
			next := api.VolumeSnapshot{ID: fmt.Sprint(passed), Added: added}
			f.countChanges(c, next)
			c.head = next.ID
		}
		f.status.BytesPerDay, f.status.MeasuredFor = f.estimate(began.Add(passed))
	}
	written := uint64(added * (24 * time.Hour / api.MomentEvery))
	if got := f.status.BytesPerDay; got < written/2 || got > 2*written {
		t.Errorf("the estimate is %d bytes after %s, and a day has %d", got, f.status.MeasuredFor, written)
	}
}

// TestFirstEstimateEnds checks a volume that gets a new base in every round.
func TestFirstEstimateEnds(t *testing.T) {
	began := time.Now()
	f := &follower{}
	f.stored.At = began
	for passed := time.Duration(0); passed < time.Minute; passed += api.MomentEvery {
		f.countChanges(&chain{head: "base", headBase: "base"}, api.VolumeSnapshot{ID: "changes"})
		f.status.BytesPerDay, f.status.MeasuredFor = f.estimate(began.Add(passed))
	}
	if f.status.MeasuredFor == 0 {
		t.Error("there is no estimate after a minute")
	}
}
