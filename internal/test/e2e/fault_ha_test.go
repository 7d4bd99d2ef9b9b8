package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// haDatabases has the names of the services of TestHighlyAvailableDatabases, which are also the names of their volumes.
var haDatabases = []string{"postgres", "mariadb", "sqlite"}

// haCluster runs testdata/ha/database.sh for each database.
type haCluster struct {
	t      *testing.T
	bed    *testbed.Bed
	rnd    *rand.Rand
	shared string
	// downtimes and lostRows have one entry for each failover of a database.
	downtimes []time.Duration
	lostRows  []int
}

// TestHighlyAvailableDatabases takes three databases with shoal.ha through a short outage, a drain and N failovers at
// random moments. The loss of one host fails over all databases on that host.
func TestHighlyAvailableDatabases(t *testing.T) {
	n := rounds(t, 0)
	if n == 0 {
		t.Skip("15 seconds for each failover: set " + soakEnv + " to a number of them")
	}
	c := &haCluster{t: t, bed: swarmOf(t, 3, 0), shared: t.TempDir()}
	c.rnd, _ = seeded(t)
	c.deploy()
	c.survivesShortOutage()
	c.survivesDrain()
	for round := 0; len(c.downtimes) < n; round++ {
		c.survivesHostLoss(haDatabases[round%len(haDatabases)])
	}
	slices.Sort(c.downtimes)
	slices.Sort(c.lostRows)
	t.Logf("%d failovers\ndowntimes: %v\nrows lost: %v", len(c.downtimes), c.downtimes, c.lostRows)
}

func (c *haCluster) must(errs ...error) {
	c.t.Helper()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *haCluster) setAvailability(h *testbed.Host, availability string) {
	testbed.Must(c.t, h.Shoal("node", "update", "--availability", availability, h.Name))
}

// deploy starts all databases on the first host, with their volume replicas on the second host.
func (c *haCluster) deploy() {
	ctx := c.t.Context()
	debian, debianErr := testbed.MakeDebian(ctx)
	apps, appsErr := testbed.MakeApps(ctx)
	c.must(debianErr, appsErr, os.CopyFS(c.shared, os.DirFS("testdata/ha")))
	for _, h := range c.bed.Hosts() {
		c.must(debian.Import(ctx, h), apps.Import(ctx, h))
	}
	c.setAvailability(c.bed.Host(1), "pause")
	c.setAvailability(c.bed.Host(2), "pause")
	start := func(name, image, target string, flags ...string) {
		create(c.t, c.bed.Host(0), append(flags, "--name", name, "--env", "NODE={{.Node.Hostname}}",
			"--mount", fmt.Sprintf("src=%s,dst=%s,volume-label=%s=true", name, target, api.HALabel),
			"--mount", "type=bind,dst=/shared,src="+c.shared, "--label", "shoal.no-home=/shared",
			image, "sh", "/shared/database.sh", "serve", name)...)
	}
	start("postgres", testbed.Postgres, "/var/lib/postgresql/data", "--mount", "src=wal,dst=/wal", "--stop-signal", "SIGINT")
	start("mariadb", "127.0.0.1:9/mariadb", "/var/lib/mysql")
	start("sqlite", "127.0.0.1:9/debian", "/data", "--stop-signal", "SIGKILL")
	c.setAvailability(c.bed.Host(1), "active")
	c.awaitReplicas(c.bed.Host(0))
	c.setAvailability(c.bed.Host(2), "active")
	c.t.Log("\n" + testbed.Must(c.t, c.bed.Host(0).Shoal("volume", "ls")))
}

// writerRun is a range of consecutive rows that a database has acknowledged on one node.
type writerRun struct {
	node        string
	first, last int
}

// runs returns what a database has acknowledged so far. Two writers at the same time would show as many short runs.
func (c *haCluster) runs(name string) (all []writerRun) {
	text, _ := os.ReadFile(filepath.Join(c.shared, name)) // The file is missing until the database has started.
	for line := range strings.Lines(string(text)) {
		var row writerRun
		if !strings.HasSuffix(line, "\n") {
			break
		}
		_, err := fmt.Sscan(line, &row.node, &row.first)
		c.must(err)
		if n := len(all); n == 0 || all[n-1].node != row.node || all[n-1].last >= row.first {
			all = append(all, row)
		}
		all[len(all)-1].last = row.first
	}
	return all
}

// awaitRuns waits until a database has a number of runs, and fails if it has more.
func (c *haCluster) awaitRuns(name string, want int) (all []writerRun) {
	c.t.Helper()
	testbed.Eventually(c.t, patience, func() error {
		if all = c.runs(name); len(all) < want {
			return fmt.Errorf("%s has not committed again: %v", name, all)
		}
		return nil
	})
	if len(all) > want {
		c.t.Fatalf("%s had two writers, or an unexpected failover: got %v, want %d runs", name, all, want)
	}
	return all
}

// awaitReplicas returns the present runs of each database, and waits until the volume replicas have these rows.
func (c *haCluster) awaitReplicas(manager *testbed.Host) map[string][]writerRun {
	replicated := map[string][]writerRun{}
	for _, name := range haDatabases {
		replicated[name] = c.awaitRuns(name, max(len(c.runs(name)), 1))
	}
	now := time.Now()
	for _, name := range haDatabases {
		volumeIs(c.t, manager, name, func(v api.VolumeStatus) bool { return len(v.Copies) == 1 && v.Copies[0].At.After(now) })
	}
	return replicated
}

func (c *haCluster) checkIntegrity(manager *testbed.Host, name string) {
	c.t.Helper()
	check := manager.Shoal("exec", name, "sh", "/shared/database.sh", "check", name)
	contains(c.t, testbed.Must(c.t, check), "consistent")
}

func (c *haCluster) survivesShortOutage() {
	home := c.bed.Host(0)
	before := mustLive(c.t, home, "postgres")
	c.must(home.LinkDown())
	time.Sleep(5 * time.Second)
	c.must(home.LinkUp())
	time.Sleep(2 * api.DefaultLease) // A failover would have begun by now.
	c.awaitReplicas(home)
	untouched(c.t, home, "postgres", before)
	for _, name := range haDatabases {
		c.awaitRuns(name, 1)
	}
}

func (c *haCluster) survivesDrain() {
	home := c.bed.Host(0)
	testbed.Must(c.t, home.Shoal("node", "update", "--availability", "drain", "--wait", home.Name))
	for _, name := range haDatabases {
		if runs := c.awaitRuns(name, 2); runs[1].first <= runs[0].last {
			c.t.Fatalf("the drain has lost rows of %s: %v", name, runs)
		}
		c.checkIntegrity(home, name)
	}
	c.awaitReplicas(home)
	c.setAvailability(home, "active")
}

// survivesHostLoss kills the host of a database. One time in four, it only cuts the host off, so that fencing must stop the writers.
func (c *haCluster) survivesHostLoss(victim string) {
	replicated := c.awaitReplicas(c.bed.Host(0))
	lastRun := func(name string) writerRun { return replicated[name][len(replicated[name])-1] }
	home, err := c.bed.Lookup(lastRun(victim).node)
	c.must(err)
	manager := c.bed.Host((slices.Index(c.bed.Hosts(), home) + 1) % 3)
	affected := slices.DeleteFunc(slices.Clone(haDatabases), func(name string) bool { return lastRun(name).node != home.Name })
	role, err := roles(manager)
	c.must(err)

	lasts(c.t.Context(), c.rnd, 0, 5*time.Second)
	began, isKilled := time.Now(), c.rnd.IntN(4) > 0
	c.must(home.LinkDown())
	if isKilled {
		do(c.t, home.Crash)
	}
	for _, name := range affected {
		runs := c.awaitRuns(name, len(replicated[name])+1)
		downtime := time.Since(began).Round(100 * time.Millisecond)
		old, next := runs[len(runs)-2], runs[len(runs)-1]
		if next.first <= lastRun(name).last {
			c.t.Fatalf("%s continues with row %d, although its volume replica had row %d", name, next.first, lastRun(name).last)
		}
		lost := max(old.last+1-next.first, 0)
		c.downtimes, c.lostRows = append(c.downtimes, downtime), append(c.lostRows, lost)
		c.t.Logf("%s on %s (%s, killed: %t) commits on %s within %s, and has lost %d rows",
			name, home.Name, role[home.Name], isKilled, next.node, downtime, lost)
	}
	for _, name := range affected {
		c.checkIntegrity(manager, name)
	}

	c.must(home.LinkUp())
	if isKilled {
		do(c.t, home.Boot)
	}
	for _, name := range affected {
		c.removeOldData(manager, home, name, began)
		c.awaitRuns(name, len(replicated[name])+1)
	}
}

// removeOldData requires that a former home node has set its data aside, and frees that disk space.
func (c *haCluster) removeOldData(manager, former *testbed.Host, name string, lostAt time.Time) {
	isAside := func(f api.FormerStatus) bool {
		return f.Node == former.Name && f.Volume != name && f.Until.After(lostAt)
	}
	v := volumeIs(c.t, manager, name, func(v api.VolumeStatus) bool { return slices.ContainsFunc(v.Former, isAside) })
	aside := v.Former[slices.IndexFunc(v.Former, isAside)].Volume
	if files, err := os.ReadDir(volumeFile(former, aside, "")); len(files) == 0 {
		c.t.Fatalf("volume %s on %s has no files: %v", aside, former.Name, err)
	}
	testbed.Must(c.t, former.EngineDocker("volume", "rm", aside))
}
