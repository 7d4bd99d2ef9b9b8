package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/membership"
)

// TestManagersAreSavedAfterAFailure checks that a node saves a new manager's address with a later state, if the
// first attempts fail. After a restart, the node might otherwise know only former managers.
func TestManagersAreSavedAfterAFailure(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(dir, nil, 0o600); err != nil { // Nothing can be saved below a file.
		t.Fatal(err)
	}
	core, logs := observer.New(zap.ErrorLevel)
	in := &stateApplier{
		plan:  membership.Plan{Record: membership.NewRecord(dir, membership.Identity{NodeID: "w1"})},
		peers: &peers{managers: rpc.NewManagers([]swarm.Peer{{NodeID: "m2", Addr: "192.0.2.2:2377"}})},
		log:   zap.New(core),
	}
	in.saveManagers()
	in.saveManagers()
	if logs.Len() != 1 {
		t.Errorf("the failure was logged %d times, want once", logs.Len())
	}

	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	in.saveManagers()
	saved, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err != nil || !strings.Contains(string(saved), "192.0.2.2:2377") {
		t.Errorf("the manager's address was not saved: %v\n%s", err, saved)
	}
}
