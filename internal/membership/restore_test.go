package membership

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// lostCluster returns the state of a cluster with one manager, and that manager's identity.
func lostCluster(t *testing.T, locked bool) (Identity, *store.Store) {
	t.Helper()
	id := Identity{
		NodeID: api.NewID(), ClusterID: api.NewID(),
		ListenAddr: "0.0.0.0:2377", AdvertiseAddr: "192.0.2.1:2377", DataPathAddr: "192.0.2.1",
	}
	first, _, err := newLife("").newCluster(swarm.InitRequest{AutoLockManagers: locked}, &id, swarm.NodeDescription{Hostname: "m1"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := store.New()
	err = s.Update(t.Context(), func(tx *store.Tx) error {
		for _, o := range first.Objects() {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return id, s
}

func newLife(dir string) *nodeLoop {
	return &nodeLoop{Node: NewNode(dir, nil, Machine{}, zap.NewNop())}
}

// unpackNew creates the data directory files of a manager that is restored from a backup.
func unpackNew(t *testing.T, l *nodeLoop, id Identity, state *store.Store) error {
	t.Helper()
	bundle, err := l.certify(t.Context(), &id, state)
	if err != nil {
		t.Fatal(err)
	}
	return l.unpack(id, bundle, time.Now(), state.View(), bufio.NewReader(strings.NewReader("")))
}

// TestRestoredFiles simulates a crash at each step of a cluster restore, and checks which files the daemon
// finds at its next start.
func TestRestoredFiles(t *testing.T) {
	id, state := lostCluster(t, false)
	id.Forced, id.Restored = true, true
	parts := []string{"tls", "raft", identityFile} // The files are listed in the order in which a restore moves them into place.
	for moved := range len(parts) + 1 {
		l := newLife(t.TempDir())
		if err := unpackNew(t, l, id, state); err != nil {
			t.Fatal(err)
		}
		from := filepath.Join(l.dir, restoredDir)
		if err := os.Mkdir(from, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, name := range parts[moved:] {
			if err := os.Rename(filepath.Join(l.dir, name), filepath.Join(from, name)); err != nil {
				t.Fatal(err)
			}
		}
		if err := finishRestore(l.dir); err != nil {
			t.Fatal(err)
		}
		got, ok, err := loadIdentity(l.dir)
		if err != nil || !ok || got.NodeID != id.NodeID || !got.Forced || !got.Restored {
			t.Fatalf("after %d steps: %+v, %v, %v", moved, got, ok, err)
		}
		plan, err := l.openKeys(got)
		if err != nil || plan.Credentials.Identity() != (ca.Identity{NodeID: id.NodeID, Role: ca.RoleManager, ClusterID: id.ClusterID}) {
			t.Errorf("after %d steps: %+v, %v", moved, plan, err)
		}
	}
}

func TestUnfinishedRestore(t *testing.T) {
	l := newLife(t.TempDir())
	if err := os.MkdirAll(cluster.RaftDir(filepath.Join(l.dir, restoreDir)), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := l.resume(); err != nil {
		t.Errorf("the next start: %v", err)
	}
	if left, err := os.ReadDir(l.dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// TestRestoreLocked restores a cluster with autolock enabled. The data key must never be stored unencrypted,
// and the unlock key from the restored state must decrypt it.
func TestRestoreLocked(t *testing.T) {
	id, state := lostCluster(t, true)
	l := newLife(t.TempDir())
	if err := unpackNew(t, l, id, state); err != nil {
		t.Fatal(err)
	}
	plan, err := l.openKeys(id)
	if err != nil || plan.Locked == nil {
		t.Fatalf("not locked: %+v, %v", plan, err)
	}
	key, err := seal.ParseUnlockKey(state.View().Cluster().Lock.Key.Reveal())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.unseal(plan.Locked, &key); err != nil {
		t.Error(err)
	}
}

func TestAbsent(t *testing.T) {
	node := func(id string) *api.Node { return &api.Node{Meta: api.Meta{ID: id}} }
	got := absent("m1", []*api.Node{node("m1"), node("w1"), node("w2")}, []string{"w1", "m1"})
	if len(got) != 1 || got[0].ID != "w2" {
		t.Errorf("%v", got)
	}
}
