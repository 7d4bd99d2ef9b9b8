package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestVolumeSafety checks that no volume data is lost through "docker volume prune", a missing volume
// directory or a restore of the cluster.
func TestVolumeSafety(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 2)
	m, a, b := bed.Host(0), bed.Host(1), bed.Host(2)
	db := newLedger(t, bed, map[string]string{"shoal.copies": "2", "shoal.copies.every": "3s"})
	testbed.Must(t, m.Shoal("node", "update", "--availability", "drain", "h1"))
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", "h3"))
	db.deploy()
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", "h3"))
	replicated := func(node string) {
		t.Helper()
		at := time.Now()
		volumeIs(t, m, "shop_wal", func(s api.VolumeStatus) bool {
			return len(s.Copies) == 1 && s.Copies[0].Node == node && s.Copies[0].At.After(at)
		})
	}

	// The volumes of a stopped service survive a prune, and so do their replicas.
	testbed.Must(t, m.Shoal("service", "stop", "shop_db"))
	replicated("h3")
	pruneVolumes(t, a)
	pruneVolumes(t, b)
	contains(t, testbed.Must(t, a.EngineDocker("volume", "ls", "-q")), "shop_data", "shop_wal")
	contains(t, testbed.Must(t, b.EngineDocker("volume", "ls", "-q")), "shoal-copy.shop_data", "shoal-copy.shop_wal")
	if used := testbed.Must(t, m.Shoal("df", "--filter", "node=h2", "--format", "{{.Volumes}}")); strings.HasPrefix(used, "0B") {
		t.Errorf("the volumes of h2 use %s", used)
	}

	// No task may start while the volume's data is missing, and the volume replica must keep its data.
	dir := volumeFile(a, "shop_data", "")
	db.must(os.Rename(dir, dir+".away"))
	db.must(os.Mkdir(dir, 0o755))
	testbed.Must(t, m.Shoal("service", "start", "--detach", "shop_db"))
	volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool { return s.State == api.VolumeStateMissing })
	// Retry, because "volume inspect" asks the node directly, but "shoal doctor" reports the loss only after
	// the leader has recorded it.
	testbed.Eventually(t, patience, func() error {
		report := m.Shoal("doctor").Stdout
		if word := missing(report, "volume shop_data is gone from its home h2", "replaced by an empty one"); word != "" {
			return fmt.Errorf("doctor does not say %q:\n%s", word, report)
		}
		return nil
	})
	if _, err := os.Stat(volumeFile(b, "shoal-copy.shop_data", "data/big")); err != nil || len(db.starts()) != 1 {
		t.Fatalf("the replica: %v; starts: %+v", err, db.starts())
	}
	db.must(os.Remove(dir))
	db.must(os.Rename(dir+".away", dir))
	db.started(1)
	replicated("h3")

	// Restore the cluster from a backup that was taken before a volume move. The service must still continue
	// with the newest data.
	secret, file := filepath.Join(db.dir, "passphrase"), filepath.Join(db.dir, "cluster.backup")
	db.must(os.WriteFile(secret, []byte("long enough for a test"), 0o600))
	testbed.Must(t, m.Shoal("backup", "save", "--passphrase-file", secret, file))
	testbed.Must(t, m.Shoal("volume", "move", "--all", "shop_data", "h3"))
	db.started(2)
	replicated("h2")
	testbed.Must(t, m.Shoal("swarm", "leave", "--force"))
	testbed.Must(t, m.Shoal("backup", "restore", "--passphrase-file", secret, file))
	if s := db.started(3); s.node != "h3" {
		t.Fatalf("after the restore: %+v", s)
	}
	db.writes()
	db.lostNothing()

	// A volume replica that is no longer needed goes to the trash, and a single command restores it from there.
	replicated("h2")
	testbed.Must(t, m.Shoal("volume", "update", "--label-add", "shoal.copies=1", "shop_data"))
	inTrash := func() testbed.Result {
		return m.Shoal("volume", "ls", "--trash", "--quiet", "--filter", "name=shop_data")
	}
	shown(t, inTrash, api.TrashPrefix+"shop_data.")
	name := strings.TrimSpace(inTrash().Stdout)
	contains(t, m.Shoal("volume", "ls").Stderr, "In the trash of h2", name)
	refused(t, m.Shoal("volume", "undelete", name), "has data on node h3", "--force")
	contains(t, testbed.Must(t, m.Shoal("volume", "undelete", "--to", "earlier", name)), "earlier: is on h2")
	if info, err := os.Stat(volumeFile(a, "earlier", "big")); err != nil || info.Size() != 3000000 {
		t.Errorf("after the undelete: %v, %v", info, err)
	}

	t.Run("shrinks", func(t *testing.T) { volumeShrinks(t, m, a, b) })
	t.Run("reader", func(t *testing.T) { volumeMovesToReader(t, m, a, b) })
}

// pruneVolumes removes the stopped containers of a host, and then all volumes that its engine considers unused.
func pruneVolumes(t *testing.T, h *testbed.Host) {
	t.Helper()
	const control = "unprotected" // shows that the prune removes named volumes at all
	testbed.Must(t, h.EngineDocker("volume", "create", control))
	testbed.Must(t, h.EngineDocker("container", "prune", "--force"))
	// Engines before API 1.42 have no --all flag and always prune all unused volumes.
	if h.EngineDocker("volume", "prune", "--force", "--all").Err() != nil {
		testbed.Must(t, h.EngineDocker("volume", "prune", "--force"))
	}
	if h.EngineDocker("volume", "inspect", control).Err() == nil {
		t.Fatalf("the prune on %s has left the volume %s", h.Name, control)
	}
}

// volumeMovesToReader checks that data survives a prune after it has moved into the empty volume that a global
// service with a read-only mount has created. Only the nodes home and spare may be active.
func volumeMovesToReader(t *testing.T, m, home, spare *testbed.Host) {
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", spare.Name))
	create(t, m, "--name", "writer", "--mount", "src=reports,dst=/data", testbed.WebV1)
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", spare.Name))
	if err := os.WriteFile(volumeFile(home, "reports", "january"), []byte("sales"), 0o600); err != nil {
		t.Fatal(err)
	}
	volumeIs(t, m, "reports", func(s api.VolumeStatus) bool { return s.Node == home.Name })

	create(t, m, "--name", "reader", "--mode", "global", "--mount", "src=reports,dst=/data,readonly", testbed.WebV1)
	testbed.Must(t, spare.EngineDocker("volume", "inspect", "reports"))
	testbed.Must(t, m.Shoal("service", "stop", "reader"))
	testbed.Must(t, m.Shoal("volume", "move", "reports", spare.Name))

	// A prune skips any volume that a container uses.
	testbed.Must(t, m.Shoal("service", "stop", "writer"))
	testbed.Eventually(t, patience, func() error {
		testbed.Must(t, spare.EngineDocker("container", "prune", "--force"))
		if users := testbed.Must(t, spare.EngineDocker("ps", "--all", "--quiet", "--filter", "volume=reports")); len(lines(users)) > 0 {
			return fmt.Errorf("containers still use the volume: %s", users)
		}
		return nil
	})
	pruneVolumes(t, spare)
	if data, err := os.ReadFile(volumeFile(spare, "reports", "january")); err != nil || string(data) != "sales" {
		t.Errorf("after the prune: %q, %v", data, err)
	}
}

// volumeShrinks checks that a volume that has lost most of its data is still replicated, and that its
// large replica goes to the trash. Only the nodes home and spare may be active.
func volumeShrinks(t *testing.T, m, home, spare *testbed.Host) {
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", spare.Name))
	create(t, m, "--name", "queue",
		"--mount", "src=jobs,dst=/data,volume-label=shoal.copies=2,volume-label=shoal.copies.every=1s", testbed.WebV1)
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", spare.Name))
	for name, size := range map[string]int{"small": 10, "big": 1 << 20} {
		if err := os.WriteFile(volumeFile(home, "jobs", name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	replicaHas := func(name string) bool {
		_, err := os.Stat(volumeFile(spare, "shoal-copy.jobs", "data/"+name))
		return err == nil
	}
	replicated := func() {
		t.Helper()
		at := time.Now()
		volumeIs(t, m, "jobs", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 && s.Copies[0].At.After(at) })
	}
	replicated()
	contains(t, m.Shoal("volume", "confirm", "jobs").Stderr, "no task and no volume replica was waiting")
	replicated()

	if err := os.Remove(volumeFile(home, "jobs", "big")); err != nil {
		t.Fatal(err)
	}
	replicated()
	if replicaHas("big") || !replicaHas("small") {
		t.Error("the replica differs from the volume")
	}
	trash := lines(testbed.Must(t, m.Shoal("volume", "ls", "--trash", "--quiet", "--filter", "name=jobs")))
	if len(trash) != 1 {
		t.Fatalf("the trash has %q", trash)
	}
	if _, err := os.Stat(volumeFile(spare, trash[0], "big")); err != nil {
		t.Errorf("the old replica is not in the trash: %v", err)
	}
}
