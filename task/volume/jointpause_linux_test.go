package volume

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestGroupsOfOnePauseStaySeparate(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.put("uploads", "files")
	createRepositoryOf(t, "uploads", g.plan.Target.URL, "one", g.plan.Passphrase)
	job := api.VolumeJob{Kind: api.JobBackup, Backup: &g.plan, ClusterID: "one", Pause: true, Without: []string{"thumbnails"}}
	job.With = []api.BackupMember{{Volume: api.JobVolume{Name: "log"}, Plan: g.plan}, {Volume: api.JobVolume{Name: "uploads"}, Plan: g.plan}}
	job.Groups = [][]string{{"data", "log"}, {"thumbnails", "uploads"}}
	r, err := run(t, g.agent, job, "data")
	must(t, err)
	data, log, uploads := r.Snapshots[0], r.With[0].Snapshot, r.With[1].Snapshot
	if data.Moment == "" || data.Moment != log.Moment || !slices.Equal(data.With, []string{"log"}) || len(data.Without) > 0 {
		t.Errorf("the first group: %+v and %+v", data, log)
	}
	if uploads.ID == "" || uploads.Moment == data.Moment || len(uploads.With) > 0 || !slices.Equal(uploads.Without, []string{"thumbnails"}) {
		t.Errorf("the second group: %+v", uploads)
	}
}

func TestJointPauseLastsUntilTheLeaderEndsIt(t *testing.T) {
	for _, isCanceled := range []bool{false, true} {
		g := newBackupGroup(t, t.TempDir())
		job := api.VolumeJob{Kind: api.JobBackup, Backup: &g.plan, ClusterID: "one", Pause: true, JointPause: "p1"}
		job.Volumes = []api.JobVolume{{Name: "data"}}
		job.With = []api.BackupMember{{Volume: api.JobVolume{Name: "log"}, Plan: g.plan}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, err := g.agent.Run(ctx, job, new(atomic.Uint64))
			ended <- err
		}()
		take := func(wantsPause bool, steps ...api.PauseStep) {
			t.Helper()
			for _, step := range steps {
				_, err := run(t, g.agent, api.VolumeJob{Kind: api.JobPauseStep, JointPause: "p1", PauseStep: step}, "data")
				must(t, err)
			}
			if isPaused := len(g.agent.pausing) > 0; isPaused != wantsPause {
				t.Errorf("after the steps %q, the node pauses: %v", steps, isPaused)
			}
		}
		take(false, api.PauseStarted, api.PauseGathered, api.PauseCatchUp, api.PauseReady)
		take(true, api.PauseFreeze, api.PauseFrozen)
		if isCanceled {
			cancel()
		} else {
			must(t, g.agent.takePauseSteps(ctx, "p1", api.PauseResume))
		}
		if err := <-ended; (err != nil) != isCanceled {
			t.Errorf("canceled: %v, but the error is %v", isCanceled, err)
		}
		take(false)
		cancel()
	}
}
