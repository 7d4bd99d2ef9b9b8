package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestFailedBackupConfirmsNothing follows the documented steps after a data loss: restore the data, then run
// the next backup with --confirm-prune. If the backup target rejects that new backup, the only good backup
// must not be pruned.
func TestFailedBackupConfirmsNothing(t *testing.T) {
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	dir := treetest.Tmpfs(t, "1500k")
	plan := api.BackupPlan{Target: api.BackupTarget{URL: dir}, Passphrase: secret.New("correct horse"), Keep: 1}
	job := api.VolumeJob{Kind: api.JobBackup, Backup: &plan, ClusterID: "one"}
	createRepository(t, dir, job.ClusterID, plan.Passphrase)
	e.put("data", string(treetest.Bytes(1, 1<<20)))
	good, err := run(t, a, job, "data")
	must(t, err)
	e.put("data", "initialized")
	_, err = run(t, a, job, "data")
	must(t, err)

	e.put("data", string(treetest.Bytes(2, 2<<20)))
	job.ConfirmPrune = true
	_, err = run(t, a, job, "data")
	if err == nil || !strings.Contains(err.Error(), "only after a complete backup") || !strings.Contains(err.Error(), "backup-rm") {
		t.Errorf("on a full target: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "data/snapshots", good.Snapshots[0].ID)); err != nil {
		t.Errorf("the only good backup was removed: %v", err)
	}
	if marks, _ := filepath.Glob(filepath.Join(dir, "data/snapshots/*.confirmed")); len(marks) > 0 {
		t.Errorf("the small backup was confirmed: %q", marks)
	}
}
