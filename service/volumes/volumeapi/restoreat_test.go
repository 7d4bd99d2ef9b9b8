package volumeapi_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// withMoment simulates nodes that have one moment for a time, and a gap for all other times.
type withMoment struct {
	*world
	moment api.VolumeSnapshot
}

func (m withMoment) RunVolumeJob(_ context.Context, _ string, job api.VolumeJob, _ func(uint64)) (r api.JobResult, _ error) {
	switch {
	case job.At.Equal(m.moment.At), job.Snapshot == m.moment.ID:
		r.Snapshots = []api.VolumeSnapshot{m.moment}
	case !job.At.IsZero():
		return r, errors.New("the continuous backup has a gap")
	}
	return r, nil
}

func TestRestoreAtATime(t *testing.T) {
	w := afterMove(t, "node1")
	at := time.UnixMilli(1777645810250)
	w.Volumes = withMoment{w, api.VolumeSnapshot{ID: "1777645810250-0badcafe", At: at}}
	restore := func(r api.BackupRequest) error {
		r.Force = true
		_, err := volumeapi.Restore(t.Context(), w.Control, "data", r)
		return err
	}
	hasError(t, restore(api.BackupRequest{At: at.Add(time.Hour)}), "has a gap")
	hasError(t, restore(api.BackupRequest{At: at, Snapshot: "1-node1"}), "cannot be combined")
	w.Upgraded("node2", false)
	hasError(t, restore(api.BackupRequest{At: at}), "--at needs cluster version")
	w.Upgraded("node2", true)
	hasError(t, restore(api.BackupRequest{At: at}), "")
	if op := w.volume("data").Operation; op == nil || op.Snapshot != "1777645810250-0badcafe" {
		t.Errorf("the operation %+v does not restore the moment", op)
	}
}

func TestTimeInAGapThatOnlyTheClusterKnowsIsRefused(t *testing.T) {
	w := afterMove(t, "node1")
	last := w.volume("data").Backup.At
	gap := api.TimelineGap{From: last.Add(api.MomentAccuracy), Why: "the target is full"}
	full := &api.FullBackupTarget{ID: "full", Continuous: &api.ContinuousStatus{Timeline: api.Timeline{Gaps: []api.TimelineGap{gap}}}}
	full.Plan.Target = backupRequest().Target
	w.Put(full)
	_, err := volumeapi.Backups(t.Context(), w.Control, "data", api.BackupRequest{At: last.Add(time.Hour)})
	hasError(t, err, "(the target is full); choose a time outside the gap, or accept older data with --backup 1-node1, whose data is up to 1h0m0s older")
}
