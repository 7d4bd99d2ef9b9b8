package backups

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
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

func TestEstimateLeavesOutARestore(t *testing.T) {
	w := controltest.New(t)
	f := &follower{leader: leader{Control: w.Control}}
	c := &chain{head: "changes", headBase: "base", data: Data{Snapshot: "changes"}}
	vol := &api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: "db"}
	var never time.Time
	restoredAt := time.Now()
	for i, step := range []struct {
		repairedAt time.Time
		operation  *api.VolumeOperation
		isCounted  bool
	}{
		{never, nil, true},
		{never, &api.VolumeOperation{Kind: api.OperationRestore}, true},
		{never, &api.VolumeOperation{Kind: api.OperationRestore, Phase: api.PhaseArriving}, false},
		{restoredAt, nil, false},
		{restoredAt, nil, true},
	} {
		if stored, exists := w.View().Volumes.Get(vol.ID); exists {
			vol = api.Clone(stored)
		}
		vol.RepairedAt, vol.Operation = step.repairedAt, step.operation
		w.Put(vol)
		f.addedBytes = 0
		saved := volumes.Saved{Name: "db", Snapshot: api.VolumeSnapshot{ID: fmt.Sprint(i), Added: 1000}}
		f.endRead(map[string]*chain{"db": c}, []volumes.Saved{saved}, volumes.NewSurvey(w.View()), time.Time{})
		if (f.addedBytes > 0) != step.isCounted {
			t.Errorf("read %d has added %d bytes to the estimate", i, f.addedBytes)
		}
	}
}

// failingArchive repeats a request after an error.
type failingArchive struct {
	Archive
	err error
}

func (a failingArchive) Retrying() error { return a.err }

func TestGapNamesTheErrorThatIsBeingRetried(t *testing.T) {
	const why = "target s3://bucket: 503 Service Unavailable"
	f := &follower{archive: failingArchive{err: errors.New(why)}}
	f.queue = []draft{{moment: moments.Moment{At: second(0)}}}
	if gaps := f.statusAt(second(20)).Timeline.OpenGaps(); len(gaps) != 1 || gaps[0].Why != why {
		t.Errorf("got the gaps %+v, want one with the cause %q", gaps, why)
	}
}
