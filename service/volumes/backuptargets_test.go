package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// backUpTo backs up the volume "data" to a target once, and waits for the backup to finish.
func (w *world) backUpTo(url string, every time.Duration) {
	w.t.Helper()
	r := api.BackupRequest{BackupPlan: plan(every)}
	r.Target.URL = url
	_, err := volumeapi.BackUp(w.ctx, w.Control, "data", r)
	w.must(err)
	w.ends("data", false, url)
}

// backupAge returns how long ago the last backup to a target was made.
func (w *world) backupAge(url string) time.Duration {
	return time.Since(w.volume("data").BackupTo(&api.BackupPlan{Target: api.BackupTarget{URL: url}}).At)
}

func TestBackupTargets(t *testing.T) {
	scenarios{
		"each has its own schedule": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.backUpTo("/near", time.Hour)
			w.backUpTo("/far", 3*time.Hour)
			w.backUpTo("/once", 0)
			time.Sleep(6*time.Hour + 30*time.Minute)
			w.hasBackups(3 + 6 + 2) // the simulated nodes keep the backups of all targets in one list
			w.must(volumeapi.Update(w.ctx, w.Control, "data", api.VolumeChange{NoSchedule: true, ScheduleTarget: "/near/"}))
			time.Sleep(3 * time.Hour)
			w.hasBackups(3 + 6 + 3)
			if url := w.volume("data").Backup.Plan.Target.URL; url != "/far" || w.backupAge("/near") < 3*time.Hour {
				w.t.Errorf("the default target is %s, and the last backup to /near is %s old", url, w.backupAge("/near"))
			}
		},
		"a failure belongs to its target": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.backUpTo("/near", 24*time.Hour)
			w.backUpTo("/far", time.Hour)
			w.failJobs(api.JobBackup, false)
			time.Sleep(90 * time.Minute)
			if v := w.volume("data"); v.Backup.Problem != "" || !strings.Contains(v.OtherBackups[0].Problem, "no space") {
				w.t.Errorf("%+v and %+v", v.Backup, v.OtherBackups)
			}
			w.failJobs("", false)
		},
	}.run(t)
}
