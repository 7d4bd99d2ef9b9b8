package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// createRepository creates the backup repository of the volume "data" with the lowest scrypt work factor. If a
// job creates the repository, each job needs a second to derive the key from the passphrase.
func createRepository(t *testing.T, dir, clusterID string, passphrase secret.Value) {
	t.Helper()
	createRepositoryOf(t, "data", dir, clusterID, passphrase)
}

func createRepositoryOf(t *testing.T, volume, dir, clusterID string, passphrase secret.Value) {
	t.Helper()
	store, err := target.Open(t.Context(), target.ConfigOf(api.BackupTarget{URL: dir}))
	must(t, err)
	defer store.Close()
	options := backup.Options{Volume: volume, Passphrase: passphrase, ClusterID: clusterID, Write: true, WorkFactor: 1}
	_, err = backup.Open(t.Context(), store, options)
	must(t, err)
}

// TestBackupJobs runs many scenarios in sequence on one small backup target.
func TestBackupJobs(t *testing.T) {
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	dir := treetest.Tmpfs(t, "2500k")
	plan := api.BackupPlan{Target: api.BackupTarget{URL: dir}, Passphrase: secret.New("correct horse ")}
	job := api.VolumeJob{Kind: api.JobBackup, Backup: &plan, ClusterID: "one"}
	createRepository(t, dir, job.ClusterID, plan.Passphrase)
	backUp := func(data []byte, keep int) (api.JobResult, error) {
		e.put("data", string(data))
		plan.Keep = keep
		return run(t, a, job, "data")
	}
	remain := func(want int) {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(dir, "data/snapshots/*-????????"))
		if err != nil || len(found) != want {
			t.Fatalf("backups %q, want %d: %v", found, want, err)
		}
	}
	for seed := range byte(2) {
		_, err := backUp(treetest.Bytes(seed, 1<<20), 14)
		must(t, err)
	}

	// The leftover data of a failed backup fills the target, and must be removed.
	pack := filepath.Join(dir, "data/packs", strings.Repeat("0", 32))
	_ = os.WriteFile(pack, make([]byte, 1<<20), 0o600) // the write fails once the disk is full
	_, err := backUp(treetest.Bytes(1, 1<<20), 0)
	must(t, err)
	remain(3)

	// The target is full, and a lower Keep value frees space on it.
	_, err = backUp(treetest.Bytes(2, 1<<20), 14)
	if err == nil || !strings.Contains(err.Error(), "a lower --keep") {
		t.Fatalf("on a full target: %v", err)
	}
	r, err := backUp(treetest.Bytes(2, 1<<20), 1)
	must(t, err)
	remain(1)
	if !r.Repository.Pruned || r.Repository.Storage != "" || r.Repository.Incomplete {
		t.Errorf("%+v", r.Repository)
	}

	// A much smaller backup keeps the last large one, and restoring it reports that it is much smaller.
	r, err = backUp([]byte("initialized"), 1)
	must(t, err)
	remain(2)
	if !r.Repository.Pruned || r.Repository.Shrunk != "" {
		t.Errorf("%+v", r.Repository)
	}
	r, err = run(t, a, api.VolumeJob{Kind: api.JobRestore, Backup: &plan, Source: "data"}, "copy")
	must(t, err)
	if r.Snapshots[0].Shrunk == "" {
		t.Errorf("the restore does not warn: %+v", r)
	}

	// The repository of an earlier release opens with the second spelling of the passphrase, and a
	// confirmation lets old backups be removed again.
	plan.Spellings = secret.NewAll([]string{"correct horse", "correct horse "})
	job.ConfirmPrune = true
	r, err = backUp([]byte("initialized"), 1)
	must(t, err)
	remain(1)
	if r.Repository.Shrunk != "" || r.Repository.Spelling != 1 {
		t.Errorf("%+v", r.Repository)
	}

	// An object that cannot be removed does not fail the backup, and is reported.
	plan.Spellings = nil
	must(t, os.MkdirAll(filepath.Join(dir, "data/locks/probe/in the way"), 0o700))
	r, err = backUp([]byte("more rows"), 1)
	must(t, err)
	remain(2)
	if r.Repository.PruneProblem == "" {
		t.Errorf("%+v", r.Repository)
	}
}

func TestBackupReportsSkippedFiles(t *testing.T) {
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	e.put("data", "rows")
	own, _, err := a.find(t.Context(), "data")
	must(t, err)
	treetest.WriteLong(t, own.Dir, treetest.LongPath(170, "file"), "x")
	plan := api.BackupPlan{Target: api.BackupTarget{URL: t.TempDir()}, Passphrase: secret.New("correct horse")}
	createRepository(t, plan.Target.URL, "one", plan.Passphrase)
	r, err := run(t, a, api.VolumeJob{Kind: api.JobBackup, Backup: &plan, ClusterID: "one"}, "data")
	must(t, err)
	if !r.Repository.Incomplete || len(r.Warnings) != 1 {
		t.Errorf("%+v, warnings %q", r.Repository, r.Warnings)
	}
}

func TestStorageOf(t *testing.T) {
	if got := storageOf(t.TempDir(), t.TempDir()); got != api.StorageOfData {
		t.Errorf("two directories of one file system: %q", got)
	}
}
