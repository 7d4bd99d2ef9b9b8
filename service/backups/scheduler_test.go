package backups

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestSchedulerBeginsEachKindOfWork(t *testing.T) {
	for name, c := range map[string]struct {
		age     time.Duration
		restore api.RestorePhase
		want    bool
	}{
		"not due":          {time.Minute, api.RestoreEnded, false},
		"due":              {2 * time.Hour, api.RestoreEnded, true},
		"during a restore": {2 * time.Hour, api.RestoreData, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			w.Upgraded("node1", true)
			last := w.Now().Add(-c.age)
			w.Put(&api.Restore{Meta: api.Meta{ID: "restore"}, Status: api.RestoreStatus{Phase: c.restore}})
			w.Put(&api.FullBackupTarget{
				Meta: api.Meta{ID: "target"}, Plan: api.FullBackupRequest{Every: time.Hour}, DueFrom: last,
				Verification: &api.Verification{Plan: &api.VerifyRequest{Every: time.Hour}, DueFrom: last},
			})
			w.Put(&api.Volume{
				Meta: api.Meta{ID: "volume"}, Name: "data", State: api.VolumeReady, Home: "node1", Created: true,
				Backup: &api.VolumeBackup{Plan: api.BackupPlan{Every: time.Hour}, DueFrom: last},
			})
			for range 2 { // A round changes each record only once.
				leader{Control: w.Control}.startDue(t.Context())
			}
			target, _ := w.View().FullBackupTargets.Get("target")
			vol, _ := w.View().Volumes.One(store.ByName, "data")
			begun := map[string]bool{"backup": target.Run != nil, "verify": target.Verification.Run != nil, "volume": vol.Operation != nil}
			for kind, got := range begun {
				if got != c.want {
					t.Errorf("%s has begun: %t, want %t", kind, got, c.want)
				}
			}
		})
	}
}

func TestSchedulerSkipsAVolumeThatAwaitsItsRestore(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	w.Put(&api.Volume{
		Meta: api.Meta{ID: "volume"}, Name: "data", State: api.VolumeReady, Home: "node1", Created: true, Awaited: true,
		Backup: &api.VolumeBackup{Plan: api.BackupPlan{Every: time.Hour}, DueFrom: w.Now().Add(-2 * time.Hour)},
	})
	leader{Control: w.Control}.startDue(t.Context())
	if vol, _ := w.View().Volumes.One(store.ByName, "data"); vol.Operation != nil {
		t.Errorf("the scheduler has begun %+v", vol.Operation)
	}
}
