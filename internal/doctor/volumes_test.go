package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestVolumes(t *testing.T) {
	type status = api.VolumeStatus
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	const fine, day = "1 volumes have a home node, and no backup or replication is overdue", 24 * time.Hour
	type location = api.BackupLocationStatus
	storedOn := func(l location) func(*status) {
		return func(v *status) { v.Backup.Locations = []location{l} }
	}
	continuous := func(lag time.Duration) func(*status) {
		return func(v *status) {
			v.HA, v.CopyEvery = true, api.HACopyEvery
			v.Copies[0] = api.CopyStatus{Node: "n2", At: ago(2 * time.Minute), Lag: lag, Slow: "writes cannot be tracked"}
		}
	}
	alsoTo := func(b api.BackupStatus) func(*status) {
		return func(v *status) { v.Backups = []api.BackupStatus{b} }
	}
	for _, c := range []struct {
		change func(*status)
		want   string // text expected in the only finding; "" if there should be no finding
	}{
		{func(*status) {}, fine},
		{continuous(0), fine},
		{continuous(2 * time.Minute), " behind: writes cannot be tracked"},
		{func(v *status) { v.Warnings = []string{"shoal.ha lowers availability"} }, "shoal.ha lowers availability"},
		{func(v *status) { v.Warnings = []string{api.ImageVolume{Path: "/db", Mount: "data"}.String()} }, "/db is not stored in data"},
		{func(v *status) { v.Node = "" }, ""},
		{func(v *status) { v.Node, v.Problem = "", "it has data on n1 and n2" }, "it has data on n1 and n2"},
		{func(v *status) { v.Problem, v.Copies[0].At = "node n1 is down", ago(day) }, "node n1 is down"},
		{func(v *status) { v.Copies = nil }, "the volume should be on 2 nodes, but is available on only 1"},
		{func(v *status) { v.Copies[0].Problem = "no space" }, "the volume's last replication to n2 failed: no space"},
		{func(v *status) { v.Copies[0].At = ago(time.Hour) }, "the volume's replica on n2 is "},
		{func(v *status) { v.Copies[0].At = time.Time{} }, "the volume should be on 2 nodes, but is available on only 1"},
		{func(v *status) { v.Former = []api.FormerStatus{{Node: "n3", Volume: "data.until-1", Until: now}} }, "node n3 has old data of this volume that the swarm has not used since 2026-01-02 03:04:05 UTC"},
		{func(v *status) { v.Copies[0].Warning = "a path is too long" }, "the volume's replica on n2 is not complete: a path is too long"},
		{func(v *status) { v.Backup.Warning = "a path is too long" }, "had a warning: a path is too long"},
		{func(v *status) { v.Copies[0].Down = true }, "the volume should be on 2 nodes, but is available on only 1"},
		{func(v *status) { v.Backup.EarlierAt = now }, "so old backups are no longer removed"},
		{func(v *status) { v.Backup.Shrunk = "backup 2 is far smaller" }, "backup 2 is far smaller, so old backups are no longer removed"},
		{func(v *status) { v.Backup.PruneProblem = "access denied" }, "access denied, so old backups are no longer removed"},
		{func(v *status) { v.Backup.At = time.Time{} }, "were removed"},
		{storedOn(location{Node: "n1"}), fine},
		{storedOn(location{Node: "n1", Storage: api.StorageOfData}), "on the same disk of node n1"},
		{storedOn(location{Node: "n3"}), "are on node n3, not on its home node n1"},
		{storedOn(location{Node: "n3", Storage: api.StorageNetwork}), fine},
		{alsoTo(api.BackupStatus{Target: "/far", Every: day, At: ago(3 * day)}), "was last backed up to /far "},
		{alsoTo(api.BackupStatus{Target: "/far", Every: day, At: now, Problem: "no route"}), "the volume's last backup to /far failed"},
		{alsoTo(api.BackupStatus{Target: "/once", At: ago(30 * day), Shrunk: "smaller"}), fine},
		{alsoTo(api.BackupStatus{Target: "/near", At: now, Locations: []location{{Node: "n1", Storage: api.StorageOfData}}}), fine},
		{func(v *status) { v.Backup = nil }, "these volumes were never backed up: data"},
		{func(v *status) { v.Backup, v.Services = nil, nil }, fine},
		{func(v *status) { v.Backup.Problem = "no route" }, "the volume's last backup failed: no route"},
		{func(v *status) { v.Backup.At = ago(2 * day) }, fine},
		{func(v *status) { v.Backup.At = ago(3 * day) }, "was last backed up "},
		{func(v *status) { v.Backup.At, v.Backup.Every = ago(6*day), 0 }, fine},
		{func(v *status) { v.Backup.At, v.Backup.Every = ago(8*day), 0 }, "was last backed up "},
		{func(v *status) { v.Backup.At, v.Backup.Every, v.Services = ago(8*day), 0, nil }, fine},
	} {
		v := status{
			Name: "data", Node: "n1", Services: []string{"db"}, WantedCopies: 2, CopyEvery: 5 * time.Minute,
			Copies: []api.CopyStatus{{Node: "n2", At: ago(time.Minute)}}, Backup: &api.BackupStatus{Every: day, At: ago(time.Hour)},
		}
		c.change(&v)
		if v.Backup != nil {
			v.Backups = append([]api.BackupStatus{*v.Backup}, v.Backups...)
		}
		var f findings
		f.volumes([]status{v}, Backup{}, now)
		if c.want == "" && len(f) == 0 {
			continue
		}
		if ok := c.want == fine; c.want == "" || len(f) != 1 || !strings.Contains(f[0].Text, c.want) || ok != (f[0].Level == OK) || ok != (f[0].Todo == "") {
			t.Errorf("want %q, got %+v", c.want, f)
		}
	}
}

func TestManyVolumesWithoutBackups(t *testing.T) {
	var all []api.VolumeStatus
	for i := range 100 {
		all = append(all, api.VolumeStatus{Name: fmt.Sprint("v", i), Node: "n1", Services: []string{"db"}, WantedCopies: 1})
	}
	var f findings
	if f.volumes(all, Backup{}, now); len(f) != 1 || !strings.HasSuffix(f[0].Text, "v4, 95 more") {
		t.Errorf("%+v", f)
	}
}

func TestPrunableVolumes(t *testing.T) {
	backup := &api.BackupStatus{At: now}
	var f findings
	f.volumes([]api.VolumeStatus{
		{Name: "guarded", Node: "n1", Backup: backup, Backups: []api.BackupStatus{*backup}},
		{Name: "older", Node: "n1", Backup: backup, Backups: []api.BackupStatus{*backup}, Prunable: true},
	}, Backup{}, now)
	if len(f) == 0 || f[0].Level == OK || !strings.Contains(f[0].Text, "can delete older while no task is using the volume") {
		t.Errorf("%+v", f)
	}
}
