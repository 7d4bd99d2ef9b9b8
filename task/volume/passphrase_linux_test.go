package volume

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// TestPassphraseOfAnOlderClient uses one passphrase file, which ends with a space, with clients of two releases.
func TestPassphraseOfAnOlderClient(t *testing.T) {
	if testing.Short() {
		t.Skip("derives three keys with the real scrypt work factor")
	}
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	e.put("data", "rows")
	plan := api.BackupPlan{
		Target:     api.BackupTarget{URL: t.TempDir()},
		Passphrase: secret.New("correct horse "),
		Spellings:  secret.NewAll([]string{"correct horse", "correct horse "}),
	}
	_, err := run(t, a, api.VolumeJob{Kind: api.JobBackup, Backup: &plan, ClusterID: "one"}, "data")
	must(t, err)
	plan.Spellings = nil
	_, err = run(t, a, api.VolumeJob{Kind: api.JobListBackup, Backup: &plan}, "data")
	must(t, err)
}
