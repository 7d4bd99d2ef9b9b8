package volume

import (
	"encoding/json"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// TestPassphraseThatIsNotUTF8 opens a repository with the passphrase of a terminal that uses Latin-1.
func TestPassphraseThatIsNotUTF8(t *testing.T) {
	plan := api.BackupPlan{Target: api.BackupTarget{URL: t.TempDir()}, Passphrase: secret.New("sesam \xf6\xf6ffne dich")}
	request, err := json.Marshal(plan)
	if err != nil {
		t.Fatal(err)
	}
	var received api.BackupPlan
	if err := json.Unmarshal(request, &received); err != nil {
		t.Fatal(err)
	}
	store, err := target.Open(t.Context(), target.ConfigOf(received.Target))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	options := backup.Options{Volume: "data", Passphrase: received.Passphrase, ClusterID: "one", Write: true, WorkFactor: 1}
	if _, err := backup.Open(t.Context(), store, options); err != nil {
		t.Fatal(err)
	}
	if _, err := listLocally(t.Context(), "data", plan); err != nil {
		t.Error(err)
	}
}
