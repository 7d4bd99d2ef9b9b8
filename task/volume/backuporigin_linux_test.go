package volume

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func backUpTo(t *testing.T, a *Agent, dir string, confirm bool) (api.JobResult, error) {
	return a.Run(t.Context(), api.VolumeJob{
		Kind: api.JobBackup, Volumes: []api.JobVolume{{Name: "data"}}, ClusterID: "cluster", ConfirmPrune: confirm,
		Backup: &api.BackupPlan{Target: api.BackupTarget{URL: dir}, Passphrase: secret.New("long enough"), Keep: 1},
	}, new(atomic.Uint64))
}

// TestNewVolumeDoesNotPruneTheOldOne checks that backups of a new volume do not prune the backups of an old
// volume, even though both have the same name and size.
func TestNewVolumeDoesNotPruneTheOldOne(t *testing.T) {
	a, e := newAgent(t)
	dir := t.TempDir()
	createRepository(t, dir, "cluster", secret.New("long enough"))
	var r api.JobResult
	for range 2 {
		must(t, e.RemoveVolume(t.Context(), "data"))
		e.put("data", "rows")
		err := runOn(t, a, api.VolumeJob{Kind: api.JobIdentify}, api.JobVolume{Name: "data", Data: api.DataIdentity{}.Next(occasion)})
		must(t, err)
		r, err = backUpTo(t, a, dir, false)
		must(t, err)
	}
	if len(r.Repository.Removed) > 0 || !r.Repository.Pruned {
		t.Fatalf("%+v", r.Repository)
	}
	if r, err := backUpTo(t, a, dir, true); err != nil || len(r.Repository.Removed) != 2 {
		t.Errorf("after the confirmation: %+v, %v", r.Repository, err)
	}
}

func TestTargetInsideTheVolume(t *testing.T) {
	a, e := newAgent(t)
	e.put("data", "rows")
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(e.data("data"), link))
	if _, err := backUpTo(t, a, link, false); err == nil || !strings.Contains(err.Error(), "inside volume data itself") {
		t.Error(err)
	}
}
