package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestVolumes checks that a service is scheduled on the node with its volume data, moves together with that
// data, and fails over to a volume replica when its host is lost.
func TestVolumes(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 2)
	m, a, b := bed.Host(0), bed.Host(1), bed.Host(2)
	db := newLedger(t, bed, nil)

	// If a node already has data in the volume, the service is scheduled on that node.
	testbed.Must(t, a.EngineDocker("volume", "create", "shop_data"))
	db.must(os.WriteFile(volumeFile(a, "shop_data", "log"), nil, 0o644))
	contains(t, testbed.Must(t, m.Shoal("stack", "plan", "--resolve-image", "never", "-c", db.file(), "shop")),
		"volume shop_data: is on node h2, and tasks run there", "volume shop_wal: is new", "new tasks: 1 on h2")
	db.deploy()
	contains(t, testbed.Must(t, m.Shoal("volume", "ls", "--format", "{{.Name}} {{.Node}} {{.State}} {{.Size}} {{.Services}}")), "shop_data h2 ready 3MB shop_db", "shop_wal h2 ready")

	// Problems that would prevent a volume move are reported before any data is moved.
	first := mustLive(t, a, "shop_db")
	refused(t, m.Shoal("volume", "move", "shop_data", "h3"), "also mounts volume shop_wal", "--all")
	testbed.Must(t, b.EngineDocker("volume", "create", "shop_wal"))
	db.must(os.WriteFile(volumeFile(b, "shop_wal", "mine"), nil, 0o644))
	refused(t, m.Shoal("volume", "move", "--all", "shop_data", "h3"), "node h3 already has a volume shop_wal, and it is not empty")
	testbed.Must(t, b.EngineDocker("volume", "rm", "shop_wal"))
	testbed.Must(t, b.Run(t.Context(), "mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", "/var/lib/docker/volumes"))
	refused(t, m.Shoal("volume", "move", "--all", "shop_data", "h3"), "node h3 has 1.049MB free, and the data takes 3")

	// If the destination disk fills up during a volume move, the move fails without affecting the service.
	testbed.Must(t, b.Run(t.Context(), "mount", "-o", "remount,size=4m", "/var/lib/docker/volumes"))
	testbed.Must(t, m.Shoal("volume", "move", "--detach", "--limit", "1MB/s", "shop_data", "shop_wal", "h3"))
	b.Run(t.Context(), "dd", "if=/dev/zero", "of=/var/lib/docker/volumes/ballast", "bs=64k")
	failed := volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool { return s.Outcome != nil })
	if !failed.Outcome.Failed || failed.Node != "h2" || !strings.Contains(failed.Outcome.Text, "no space left on device") {
		t.Fatalf("a move to a full disk: %+v, %+v", failed, failed.Outcome)
	}
	untouched(t, a, "shop_db", first)
	shown(t, func() testbed.Result {
		return b.Run(t.Context(), "sh", "-c", "echo left: $(ls /var/lib/docker/volumes).")
	}, "left: ballast.")
	testbed.Must(t, b.Run(t.Context(), "umount", "/var/lib/docker/volumes"))

	contains(t, testbed.Must(t, m.Shoal("volume", "move", "shop_data", "shop_wal", "h3")), "moved from h2 to h3")
	if s := db.started(1); s.node != "h3" {
		t.Fatalf("after the move: %+v", s)
	}
	hasNoData(t, a)
	trash := func() string {
		return testbed.Must(t, m.Shoal("volume", "ls", "--trash", "--format", "{{.Volume}} {{.Node}} {{.Size}}"))
	}
	contains(t, trash(), "shop_wal h2")
	// The size is approximate, because the service's log file keeps growing.
	if listed := trash(); !regexp.MustCompile(`shop_data h2 3(\.0\d+)?MB`).MatchString(listed) {
		t.Errorf("the trash has: %s", listed)
	}

	// Draining a volume's home node prevents the service from running, unless the volumes are moved first.
	refused(t, m.Shoal("node", "update", "--availability", "drain", "h3"), "service shop_db cannot run elsewhere", "was not drained")
	testbed.Must(t, m.Shoal("node", "update", "--availability", "drain", "--move-volumes=false", "h3"))
	says(t, m, "shop_db", "Pending", "no suitable node (volume shop_data is on node h3: drained)")
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", "h1"))
	contains(t, testbed.Must(t, m.Shoal("node", "update", "--availability", "drain", "--wait", "--move-volumes", "h3")), "moved from h3 to h2", "no task is left")
	db.started(2)
	db.lostNothing()
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", "h3"))

	// A volume replica is promoted when the home node is lost. The replica's data must be a consistent
	// snapshot, and no older than its reported time.
	testbed.Must(t, m.Shoal("volume", "update", "--label-add", "shoal.copies=2", "--label-add", "shoal.copies.every=1s", "--label-add", "shoal.copies.failover=2s", "shop_data"))
	written, at := db.writes(), time.Now()
	volumeIs(t, m, "shop_wal", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 && s.Copies[0].At.After(at) })
	refused(t, m.Shoal("volume", "failover", "shop_data"), "is up", "shoal volume move")
	db.must(os.WriteFile(filepath.Join(db.dir, "fenced.h2"), nil, 0o600))
	db.must(a.LinkDown())
	if s := db.started(3); s.node != "h3" || s.data < written {
		t.Fatalf("after the failover: %+v, and record %d was to be in the copy", s, written)
	}
	testbed.Eventually(t, patience, running(t, m, "shop_db", 1))
	contains(t, m.Shoal("service", "ps", "shop_db").Stderr, "shop_db.1: started with earlier data: volume shop_data is a copy of 20", "before h2 was lost")

	// When the old home node returns, it keeps the data that it wrote while it was disconnected, and receives
	// a volume replica.
	db.must(a.LinkUp())
	back := volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool {
		return len(s.Former) == 1 && s.Former[0].Volume != s.Name && len(s.Copies) == 1 && s.Copies[0].Node == "h2" && !s.Copies[0].At.IsZero()
	})
	if kept, err := os.ReadFile(volumeFile(a, back.Former[0].Volume, "log")); err != nil || strings.Count(string(kept), "\n") <= db.starts()[3].data {
		t.Errorf("the former home has kept %d bytes: %v", len(kept), err)
	}
	contains(t, m.Shoal("doctor").Stdout, "node h2 has old data of this volume that the swarm has not used since", "docker volume rm "+back.Former[0].Volume, "these volumes were never backed up: shop_data, shop_wal")

	refused(t, m.Shoal("volume", "rm", "shop_data"), "in use by service shop_db")
	testbed.Must(t, m.Shoal("stack", "rm", "--detach=false", "shop"))
	testbed.Must(t, m.Shoal(append([]string{"volume", "rm"}, strings.Fields(testbed.Must(t, m.Shoal("volume", "ls", "--trash", "-q")))...)...))
	testbed.Must(t, m.Shoal("volume", "rm", "--purge", "shop_data"))
	// The replica of shop_wal goes to the trash, because it is useless without shop_data.
	shown(t, func() testbed.Result { return m.Shoal("volume", "ls", "--trash", "--quiet") }, "shop_wal")
	if left := lines(trash()); len(left) != 1 {
		t.Errorf("after a user has removed the trash and a volume, the trash has: %s", left)
	}
	testbed.Must(t, m.Shoal("volume", "rm", "--keep-data", "shop_wal"))
	hasNoData(t, b, "shop_wal")
	if _, err := os.Stat(volumeFile(b, "shop_wal", "log")); err != nil {
		t.Errorf("with --keep-data: %v", err)
	}
	hasNoData(t, a, back.Former[0].Volume, strings.Replace(back.Former[0].Volume, "shop_data", "shop_wal", 1))
	if left := testbed.Must(t, m.Shoal("volume", "ls", "-q")); strings.TrimSpace(left) != "" {
		t.Errorf("volumes are left: %s", left)
	}
}

// TestVolumeFaults injects faults on random nodes during volume moves, while replication continues. The
// service must always end up running with all the data that it has acknowledged.
func TestVolumeFaults(t *testing.T) {
	t.Parallel()
	rnd, _ := seeded(t)
	bed := swarmOf(t, 3, 0)
	db := newLedger(t, bed, map[string]string{"shoal.copies": "2", "shoal.copies.every": "1s", "shoal.copies.failover": "manual"})
	db.deploy()
	faults := []struct {
		name   string
		suffer func(*testbed.Host)
	}{
		{"daemon killed", func(h *testbed.Host) { do(t, h.KillShoal); do(t, startShoal(h)) }},
		{"link cut", func(h *testbed.Host) {
			db.must(h.LinkDown())
			lasts(t.Context(), rnd, 0, 4*time.Second)
			db.must(h.LinkUp())
		}},
		{"host lost", func(h *testbed.Host) { do(t, h.Crash); do(t, h.Boot) }},
	}
	steady := func(s api.VolumeStatus) bool { return s.State == "ready" && !s.Starting }
	outcomes := map[string]int{}
	for round := range rounds(t, 3) {
		volumeIs(t, bed.Host(0), "shop_data", steady)
		from := db.home()
		to := bed.Host(rnd.IntN(3))
		for to == from {
			to = bed.Host(rnd.IntN(3))
		}
		shown(t, func() testbed.Result { return to.Shoal("volume", "move", "--detach", "--all", "shop_data", to.Name) }, "shop_wal")
		fault, victim := faults[round%len(faults)], []*testbed.Host{from, to, bed.Host(rnd.IntN(3))}[rnd.IntN(3)]
		t.Logf("move from %s to %s; on %s: %s", from.Name, to.Name, victim.Name, fault.name)
		lasts(t.Context(), rnd, 0, 1500*time.Millisecond)
		fault.suffer(victim)
		s := volumeIs(t, victim, "shop_data", steady)
		outcomes[fmt.Sprint("failed=", s.Outcome.Failed)]++
		db.writes()
		db.started(0)
		db.lostNothing()
	}
	t.Logf("outcomes: %v", outcomes)
	at := time.Now()
	s := volumeIs(t, bed.Host(0), "shop_data", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 && s.Copies[0].At.After(at) })
	testbed.Must(t, bed.Host(0).Shoal("volume", "failover", "--force", "shop_data"))
	if last := db.started(len(db.starts()) - 1); volumeIs(t, bed.Host(0), "shop_data", steady).Node != s.Copies[0].Node {
		t.Errorf("the copy on %s is not in use: %+v", s.Copies[0].Node, last)
	}
	db.writes()
	db.started(0)
}
