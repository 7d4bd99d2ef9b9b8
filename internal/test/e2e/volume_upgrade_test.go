package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestVolumeUpgrade checks that a volume created by the last release can be replicated and moved with every
// mix of old and new nodes, and that its backup can be restored afterwards. Upgrading a node must not restart
// any task. The client of each version must also work with the daemon of the other version.
func TestVolumeUpgrade(t *testing.T) {
	t.Parallel()
	before, now := buildReleased(t), testbed.Binary(t)
	bed := swarmOf(t, 1, 1, testbed.WithBinary(before))
	m, worker := bed.Host(0), bed.Host(1)
	db := newLedger(t, bed, map[string]string{"shoal.copies": "2", "shoal.copies.every": "3s"})
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", "h1"))
	db.deploy()
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", "h1"))
	const passphrase = "long enough for a test"
	secret, target := filepath.Join(db.dir, "passphrase"), t.TempDir()
	db.must(os.WriteFile(secret, []byte(passphrase+"\n"), 0o600))
	volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 })
	testbed.Must(t, m.Shoal("volume", "backup", "--passphrase-file", secret, "shop_data", target))
	db.makeRepositoryCheap(target, passphrase)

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
	move := func(client string, to *testbed.Host) {
		t.Helper()
		n := len(db.starts())
		runClient(t, client, m, "volume", "move", "--all", "shop_data", to.Name)
		if s := db.started(n); s.node != to.Name {
			t.Fatalf("after the move to %s: %+v", to.Name, s)
		}
		replicated()
	}

	use := func(client, restored string) {
		t.Helper()
		contains(t, runClient(t, client, m, "volume", "ls"), "shop_data", "shop_wal")
		contains(t, runClient(t, client, m, "volume", "inspect", "shop_data"), worker.Name, target)
		runClient(t, client, m, "volume", "backup", "shop_data")
		contains(t, runClient(t, client, m, "volume", "backups", "shop_data"), "1-", "2-")
		contains(t, runClient(t, client, m, "volume", "restore", "--to", restored, "shop_data"), "backup ")
	}

	install(now, worker) // Now the leader runs the older version.
	move(before, m)
	move(now, worker)
	use(now, "by-new-client")
	install(before, worker)
	install(now, m) // Now the worker runs the older version.
	move(now, m)
	move(before, worker)
	use(before, "by-old-client")
	install(now, worker)
	db.lostNothing()
	testbed.Eventually(t, patience, func() error {
		_, err := os.Stat(volumeFile(worker, "shop_data", "../shoal-data.json"))
		return err
	})
	first := regexp.MustCompile(`\b1-[0-9a-f]{8}\b`).FindString(testbed.Must(t, m.Shoal("volume", "backups", "shop_data")))
	contains(t, testbed.Must(t, m.Shoal("volume", "restore", "--to", "earlier", "--backup", first, "shop_data")), "backup 1-")
}
