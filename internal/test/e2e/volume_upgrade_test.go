package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"shoal/internal/api"
	"shoal/internal/test/testbed"
)

// releasedWithVolumes is the commit of the first release that has volumes with a home.
const releasedWithVolumes = "fffd74c21546f0fbb69d14d3e85c4f7c3cac7728"

// TestVolumeUpgrade: a volume of release fffd74c is replicated and moves in each mixture of versions, and its
// backup is restored afterwards. An upgrade restarts no task.
func TestVolumeUpgrade(t *testing.T) {
	t.Parallel()
	before, now := buildCommit(t, releasedWithVolumes), testbed.Binary(t)
	bed := swarmOf(t, 1, 1, testbed.WithBinary(before))
	m, worker := bed.Host(0), bed.Host(1)
	db := newLedger(t, bed, map[string]string{"shoal.copies": "2", "shoal.copies.every": "1s"})
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", "h1"))
	db.deploy()
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", "h1"))
	secret, target := filepath.Join(db.dir, "passphrase"), t.TempDir()
	db.must(os.WriteFile(secret, []byte("long enough for a test\n"), 0o600))
	volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 })
	testbed.Must(t, m.Shoal("volume", "backup", "--passphrase-file", secret, "shop_data", target))

	replicated := func() {
		t.Helper()
		at := time.Now()
		volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool {
			return s.State == "ready" && len(s.Copies) == 1 && s.Copies[0].At.After(at) && s.Copies[0].Problem == ""
		})
	}
	install := func(binary string, h *testbed.Host) {
		t.Helper()
		home := db.home()
		running := mustLive(t, home, "shop_db")
		do(t, h.StopShoal)
		h.Install(binary)
		do(t, startShoal(h))
		replicated()
		untouched(t, home, "shop_db", running)
	}
	move := func(to *testbed.Host) {
		t.Helper()
		n := len(db.starts())
		testbed.Must(t, m.Shoal("volume", "move", "--all", "shop_data", to.Name))
		if s := db.started(n); s.node != to.Name {
			t.Fatalf("after the move to %s: %+v", to.Name, s)
		}
		replicated()
	}

	install(now, worker) // the leader is the older one
	move(m)
	move(worker)
	install(before, worker)
	install(now, m) // the worker is the older one
	move(m)
	move(worker)
	install(now, worker)
	db.lostNothing()
	testbed.Eventually(t, patience, func() error {
		_, err := os.Stat(volumeFile(worker, "shop_data", "../shoal-data.json"))
		return err
	})
	contains(t, testbed.Must(t, m.Shoal("volume", "restore", "--to", "earlier", "shop_data")), "backup 1-")
}
