package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestUpgrade upgrades a cluster from the last release to the current version, node by node. While a manager runs the last
// release, the leader changes in both directions, and the other nodes are downgraded and upgraded again. Afterwards, only
// the worker can go back. No request may fail and no container may be affected. With each mix of versions, user operations
// must work with the clients of both versions.
func TestUpgrade(t *testing.T) {
	before, now := buildReleased(t), testbed.Binary(t)
	bed := swarmOf(t, 3, 1, testbed.WithBinary(before))
	managers, worker := bed.Hosts()[:3], bed.Host(3)
	everybodyVotes(t, managers)
	// Managers must also read each other's snapshots, not only the log.
	testbed.Must(t, managers[0].Shoal("swarm", "update", "--snapshot-interval", "10"))
	create(t, managers[0], "--name", "web", "--replicas", "4", "--publish", "8080:80", testbed.WebV1)
	create(t, managers[0], "--name", "scaled", "--update-parallelism", "0", testbed.WebV1)
	u := &upgrade{hosts: bed.Hosts(), managers: managers, web: everywhere(t, bed.Hosts(), "web")}
	project := deployUpgradedProject(t, bed.Hosts(), managers[0])
	var pages []string
	for _, h := range bed.Hosts() {
		quietAcrossVersions(t, h, h == worker)
		pages = append(pages, url(h, "8080"))
	}
	served(t, bed.Client(), byIPv6(url(worker, "8080")), 4)
	pages = append(pages, byIPv6(url(worker, "8080")))
	u.request(t, bed.Client(), pages...)

	old := leaderAmong(t, managers)
	followers := slices.DeleteFunc(slices.Clone(managers), func(h *testbed.Host) bool { return h == old })
	first := followers[0]
	u.to(t, now, first)
	if leaderAmong(t, managers) != old {
		t.Error("the leader changed while a follower was upgraded")
	}
	project.isNotPlannedByOldLeader(t, now, old)
	// No daemon restarts while the clients work, so requests through one node of each version are enough.
	useClients := func(title, name string, leader, follower *testbed.Host) {
		u.request(t, bed.Client(), url(leader, "8080"), byIPv6(url(follower, "8080")))
		t.Run(title, func(t *testing.T) { useAllClients(t, name, leader, follower) })
		project.isUnchanged(t, leader, before, now)
		u.request(t, bed.Client(), pages...)
	}
	useClients("old leader", "oldleader", old, first)
	// The new version must also work as the leader of managers that run the last release. A leader that stops
	// transfers its leadership to another manager, so restart leaders until the upgraded manager leads.
	for i := 0; leaderAmong(t, managers) != first; i++ {
		if i == 20 {
			t.Fatalf("%s never became the leader", first.Name)
		}
		u.restart(t, before, leaderAmong(t, managers))
	}
	useClients("new leader", "newleader", first, old)

	// The leadership returns to the last release. That leader is the last manager to be upgraded.
	u.restart(t, now, first)
	last := leaderAmong(t, managers)
	if last == first {
		t.Fatalf("%s is still the leader after its restart", first.Name)
	}
	second := another(managers, first, last)
	u.to(t, now, second)
	project.isUnchanged(t, last, before, now)
	u.restart(t, before, last)
	leader := leaderAmong(t, managers)
	if leader == last {
		t.Fatalf("%s is still the leader after its restart", last.Name)
	}

	// A manager can be downgraded and keep its data.
	other := another(managers, leader, last)
	u.restart(t, before, other)
	u.restart(t, now, worker)
	u.works(t, other, worker)
	u.restart(t, before, worker)
	u.restart(t, now, other)

	// A manager can also be demoted to a worker, downgraded like any other worker, and promoted again.
	u.managers = []*testbed.Host{leader, last}
	testbed.Must(t, leader.Shoal("node", "demote", other.Name))
	u.ready(t)
	u.restart(t, before, other)
	u.works(t, other, worker)
	testbed.Must(t, leader.Shoal("node", "promote", other.Name))
	u.managers = managers
	u.ready(t)
	u.restart(t, now, other)
	backup := saveBackup(t, before, leader)
	for _, m := range managers {
		if err := hasDataFormat(m, releasedDataFormat); err != nil {
			t.Errorf("while a manager runs the last release: %v", err)
		}
	}
	contains(t, testbed.Must(t, leader.Shoal("swarm", "maintenance")), "a manager can run: 0.6")

	// The old worker does not hold back the conversion of the data.
	u.to(t, now, last)
	if leaderAmong(t, managers) != leader {
		t.Error("the leader changed while the others were upgraded")
	}
	for _, m := range managers {
		testbed.Eventually(t, patience, func() error { return hasDataFormat(m, shoalrelease.DataFormat) })
	}
	contains(t, testbed.Must(t, leader.Shoal("swarm", "maintenance")), "Cluster version: 0.6", "a manager can run: 0.7")
	t.Run("later format", func(t *testing.T) { u.refusesLaterFormat(t, last, before) })
	u.restart(t, now, worker)
	t.Run("labels", func(t *testing.T) { acceptsLabels(t, leader) })
	u.to(t, before, worker)
	project.isUnchanged(t, leader, before, now)
	t.Run("project", func(t *testing.T) { project.finishesAndRollsBack(t, before) })
	saveBackup(t, before, leader)

	u.request(t, bed.Client()) // Without URLs, this only stops and checks the earlier requests.
	if err := sameOnDisk(t, u.managers); err != nil {
		t.Error(err)
	}
	t.Run("backup", func(t *testing.T) { restoresBackup(t, before, worker, backup) })
}

// releasedDataFormat is the highest data format that the last release reads.
const releasedDataFormat = 4

// another returns the first host that is neither a nor b.
func another(hosts []*testbed.Host, a, b *testbed.Host) *testbed.Host {
	return hosts[slices.IndexFunc(hosts, func(h *testbed.Host) bool { return h != a && h != b })]
}

func hasDataFormat(h *testbed.Host, want int) error {
	got, err := membership.StoredFormat(h.DataDir())
	if err == nil && got != want {
		err = fmt.Errorf("%s has data format %d, want %d", h.Name, got, want)
	}
	return err
}

// saveBackup saves a cluster backup with a client, and returns the arguments with which it can be restored.
func saveBackup(t *testing.T, client string, m *testbed.Host) (args []string) {
	files := stack{dir: t.TempDir()}
	files.write(t, "passphrase", datadir.Passphrase)
	args = []string{"--passphrase-file", filepath.Join(files.dir, "passphrase"), filepath.Join(files.dir, "cluster.backup")}
	runClient(t, client, m, append([]string{"backup", "save"}, args...)...)
	return args
}

// restoresBackup takes a host out of its cluster, and checks that an older daemon there restores a backup that a leader of
// this version has saved before the data was converted.
func restoresBackup(t *testing.T, binary string, h *testbed.Host, backup []string) {
	do(t, h.StopShoal)
	run(t, h.DataDir(), "find", ".", "-mindepth", "1", "-delete")
	h.Install(binary)
	do(t, startShoal(h))
	testbed.Must(t, h.Shoal(append([]string{"backup", "restore"}, backup...)...))
	contains(t, historyOfProject(t, binary, h), "1 succeeded", "2 succeeded")
}

// TestUpgradeToWireGuard upgrades the manager of a cluster of the last release, but not its worker. The worker joins
// again, and the cluster moves to a WireGuard network. The move mostly waits, so it is not a part of TestUpgrade,
// which runs alone.
func TestUpgradeToWireGuard(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1, testbed.WithBinary(buildReleased(t)))
	manager, worker := bed.Host(0), bed.Host(1)
	quietAcrossVersions(t, manager, false)
	quietAcrossVersions(t, worker, true)
	u := &upgrade{hosts: bed.Hosts(), managers: []*testbed.Host{manager}}
	u.restart(t, testbed.Binary(t), manager)
	t.Run("older worker joins", func(t *testing.T) { u.olderWorkerJoins(t, worker) })
	t.Run("moves to WireGuard", func(t *testing.T) { u.movesToWireGuard(t, bed.Client(), worker) })
}

// quietAcrossVersions is like quiet, but expects the errors that a node logs while the cluster is upgraded.
func quietAcrossVersions(t *testing.T, h *testbed.Host, isWorker bool) {
	// The first of these errors is logged while managers restart. The last release logs the second error
	// when it transfers its leadership.
	expected := []string{`ERROR\tcluster\.(port\.)?raft\t`, `cannot save changes to .*(not the leader|leadership)`, writtenByNewer}
	if isWorker { // a worker of the last release logs this error if it first reaches a lagging manager after joining
		expected = append(expected, `this node was removed from the swarm`)
	}
	quiet(t, h, expected...)
}

// acceptsLabels checks an upgraded cluster: labels may have days. A label without effect is refused on a new volume, and
// accepted with a warning on a node.
func acceptsLabels(t *testing.T, m *testbed.Host) {
	createWith := func(mount string) testbed.Result {
		return m.Shoal("service", "create", "--detach", "--no-resolve-image", "--name", "labeled", "--replicas", "0",
			"--label", "shoal.start-timeout=1d", "--mount", mount, testbed.WebV1)
	}
	refused(t, createWith("src=labeled,dst=/data,volume-label=shoal.team=x"), "label shoal.team=x", "correct or remove the label")
	testbed.Must(t, createWith("src=labeled,dst=/data,volume-label=shoal.home=off"))
	testbed.Must(t, m.Shoal("service", "rm", "labeled"))
	result := m.Shoal("node", "update", "--label-add", "shoal.stay=always", m.Name)
	testbed.Must(t, result)
	contains(t, result.Stderr, "label shoal.stay=always")
}

// olderWorkerJoins joins a worker that runs the last release, using an additional join token with a TTL and a label.
func (u *upgrade) olderWorkerJoins(t *testing.T, h *testbed.Host) {
	m := u.managers[0]
	testbed.Must(t, h.Shoal("swarm", "leave"))
	testbed.Must(t, m.Shoal("node", "rm", "--force", h.Name))
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("swarm", "join-token", "-q", "worker", "--ttl", "1h", "--label", "pool=spot")))
	testbed.Must(t, h.Shoal("swarm", "join", "--token", token, m.IP.String()+":2377"))
	u.ready(t)
	if got := strings.TrimSpace(testbed.Must(t, m.Shoal("node", "ls", "--filter", "node.label=pool=spot", "--format", "{{.Hostname}}"))); got != h.Name {
		t.Errorf("nodes with the token's label: %q, want %s", got, h.Name)
	}
}

// movesToWireGuard moves the cluster to a WireGuard network while a worker runs the last release. The worker
// is then upgraded with its data in format 3.
func (u *upgrade) movesToWireGuard(t *testing.T, client, older *testbed.Host) {
	m := u.managers[0]
	create(t, m, "--name", "far", "--constraint", "node.hostname=="+older.Name, "--publish", "8081:80", testbed.WebV1)
	served(t, client, url(m, "8081"), 1)
	far, load := mustLive(t, older, "far"), startLoadEvery(t, client, url(m, "8081"), longLoadInterval)
	contains(t, testbed.Must(t, m.Shoal("swarm", "update", "--wireguard")), older.Name+" has moved", "connected by WireGuard")
	u.ready(t)
	u.restart(t, m.ShoalBinary(), older)
	load.unharmed(t)
	untouched(t, older, "far", far)
	update(t, m, "--force", "far") // this update succeeds only if the worker has a session with a manager again
	served(t, client, url(m, "8081"), 1)
}

type upgrade struct {
	hosts, managers []*testbed.Host
	web             map[string]life
	steps           int
	flows           []*flow
}

// request sends requests to the given URLs until it is called again. It fails the test if a request to the URLs of
// the previous call has failed.
func (u *upgrade) request(t *testing.T, client *testbed.Host, pages ...string) {
	t.Helper()
	previous := u.flows
	u.flows = nil
	for _, page := range pages {
		u.flows = append(u.flows, startFlow(t, client, page))
	}
	for _, f := range previous {
		f.check(t)
	}
}

// to installs another shoal binary on the given hosts, restarts their daemons one after the other, and then
// checks that the cluster works.
func (u *upgrade) to(t *testing.T, binary string, changed ...*testbed.Host) {
	t.Helper()
	for _, h := range changed {
		u.restart(t, binary, h)
	}
	u.works(t, changed...)
}

// works checks that the cluster accepts changes, and that the given hosts start new tasks.
func (u *upgrade) works(t *testing.T, changed ...*testbed.Host) {
	t.Helper()
	begin := time.Now()
	u.steps++
	asked := u.managers[u.steps%len(u.managers)] // each step uses another manager
	name, secret := fmt.Sprintf("s%d", u.steps), fmt.Sprintf("secret of step %d", u.steps)
	pipe(t, asked, secret, "secret", "create", name, "-")

	// The nodes whose version has changed must be able to run new tasks.
	args := []string{"--detach", "--name", name, "--mode", "global", "--secret", name}
	for _, h := range u.hosts {
		if !slices.Contains(changed, h) {
			args = append(args, "--constraint", "node.hostname!="+h.Name)
		}
	}
	create(t, asked, append(args, testbed.WebV1)...)

	// Modify objects that were created with a different mix of versions.
	if u.steps > 1 {
		testbed.Must(t, asked.Shoal("service", "rm", fmt.Sprintf("s%d", u.steps-1)))
	}
	// The service alternates between one and two replicas. Updating it while it has one replica saves a container.
	replicas := 1 + u.steps%2
	scale := func() { testbed.Must(t, asked.Shoal("service", "scale", fmt.Sprintf("scaled=%d", replicas))) }
	if replicas == 1 {
		scale()
	}
	update(t, asked, "--secret-add", name, "scaled")
	if replicas == 2 {
		scale()
	}
	testbed.Eventually(t, patience, running(t, asked, name, len(changed)))
	u.haveSecret(t, asked, name, secret, "scaled", replicas)
	u.haveSecret(t, asked, name, secret, name, len(changed))
	u.untouched(t)
	t.Logf("step %d, %s: new tasks run on %s", u.steps, time.Since(begin).Round(time.Millisecond), names(changed...))
}

// restart installs another binary on a host, and restarts its daemon.
func (u *upgrade) restart(t *testing.T, binary string, h *testbed.Host) {
	t.Helper()
	do(t, h.StopShoal)
	h.Install(binary)
	do(t, startShoal(h))
	u.ready(t)
}

// haveSecret fails the test unless exactly n containers of a service are running and each has the expected secret.
func (u *upgrade) haveSecret(t *testing.T, asked *testbed.Host, name, secret, service string, n int) {
	t.Helper()
	wanted, found := ids(t, asked, service), 0
	for _, h := range u.hosts {
		for task, c := range mustLive(t, h, service) {
			if _, ok := wanted[task]; !ok {
				continue // the task is stopping
			}
			found++
			if got := testbed.Must(t, h.Exec(t.Context(), nil, c.Container, "cat", "/run/secrets/"+name)); got != secret {
				t.Errorf("%s on %s has the secret %q", service, h.Name, got)
			}
		}
	}
	if found != n {
		t.Errorf("%d containers of %s run, want %d", found, service, n)
	}
}

// ready waits until every manager responds and reports all nodes as ready. Waiting is necessary because the
// last release refuses requests while it is starting.
func (u *upgrade) ready(t *testing.T) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		for _, m := range u.managers {
			if err := u.readyAt(t.Context(), m); err != nil {
				return fmt.Errorf("ask %s: %w", m.Name, err)
			}
		}
		return nil
	})
}

// readyAt returns an error unless a manager reports all hosts as ready, and exactly the managers as reachable managers.
func (u *upgrade) readyAt(ctx context.Context, m *testbed.Host) error {
	daemon, err := m.API()
	if err != nil {
		return err
	}
	defer daemon.Close()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	nodes, err := daemon.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	for _, h := range u.hosts {
		i := slices.IndexFunc(nodes, func(n swarm.Node) bool { return n.Description.Hostname == h.Name })
		if i < 0 {
			return fmt.Errorf("%s is not listed", h.Name)
		}
		state, manager := nodes[i].Status.State, nodes[i].ManagerStatus
		hasItsRole := manager == nil
		if slices.Contains(u.managers, h) {
			hasItsRole = manager != nil && manager.Reachability == swarm.ReachabilityReachable
		}
		if state != swarm.NodeStateReady || !hasItsRole {
			return fmt.Errorf("%s is %s, with the manager status %+v", h.Name, state, manager)
		}
	}
	return nil
}

func (u *upgrade) untouched(t *testing.T) {
	t.Helper()
	if now := everywhere(t, u.hosts, "web"); !maps.Equal(u.web, now) {
		t.Errorf("step %d touched containers:\nbefore %v\nafter  %v", u.steps, u.web, now)
	}
}

// writtenByNewer is part of the error that a daemon prints when its data was written by a later release.
const writtenByNewer = "run the release that wrote it, or a later one"

// refusesLaterFormat checks that the last release refuses a manager's converted data. It then marks the data directory with
// a later format version, which the current version must refuse.
func (u *upgrade) refusesLaterFormat(t *testing.T, h *testbed.Host, lastRelease string) {
	t.Helper()
	do(t, h.StopShoal)
	current := h.ShoalBinary()
	h.Install(lastRelease)
	refusesData(t, h)
	h.Install(current)

	path := filepath.Join(h.DataDir(), "node.json")
	identity, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	format := fmt.Sprintf(`"Format": %d,`, shoalrelease.DataFormat)
	if !strings.Contains(string(identity), format) {
		t.Fatalf("node.json does not have %s: %s", format, identity)
	}
	write := func(content string) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(strings.Replace(string(identity), format, `"Format": 99,`, 1))
	refusesData(t, h)
	write(string(identity))
	do(t, startShoal(h))
	u.ready(t)
	u.untouched(t)
}

// refusesData starts a daemon on data that is too new for it. The daemon must report the problem, exit, and leave the
// data unchanged.
func refusesData(t *testing.T, h *testbed.Host) {
	t.Helper()
	was, logged := checksums(t, h), len(logLines(t, h))
	// The daemon may respond to requests until it has read node.json.
	if err := h.StartShoal(t.Context()); err != nil && !strings.Contains(err.Error(), writtenByNewer) {
		t.Error(err)
	}
	testbed.Eventually(t, patience, func() error {
		if up, err := h.ShoalRunning(); err != nil || up {
			return fmt.Errorf("the daemon runs (%t, %v) with the data of a later release", up, err)
		}
		return nil
	})
	if !slices.ContainsFunc(logLines(t, h)[logged:], func(line string) bool { return strings.Contains(line, writtenByNewer) }) {
		t.Errorf("the daemon does not say %q", writtenByNewer)
	}
	if now := checksums(t, h); now != was {
		t.Errorf("the daemon changed the data that it refused:\n%s\ninstead of\n%s", now, was)
	}
}

// checksums returns the checksums of all files of a node's identity and raft log.
func checksums(t *testing.T, h *testbed.Host) string {
	t.Helper()
	return run(t, h.DataDir(), "sh", "-c", "find node.json raft tls -type f | sort | xargs sha256sum")
}

// sameOnDisk kills all managers at once, and returns an error if their stored objects differ.
func sameOnDisk(t *testing.T, managers []*testbed.Host) error {
	t.Helper()
	var all sync.WaitGroup
	for _, h := range managers {
		all.Go(func() {
			if err := h.KillShoal(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	stored := map[*testbed.Host][]string{}
	for _, h := range managers {
		objects, err := datadir.Objects(h.DataDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		stored[h] = objects
	}
	for i, a := range managers {
		for _, b := range managers[:i] {
			inA, inB := stored[a], stored[b]
			if !slices.Equal(inA, inB) {
				return fmt.Errorf("only %s has:\n%s\nonly %s has:\n%s", a.Name, linesNotIn(inB, inA), b.Name, linesNotIn(inA, inB))
			}
		}
	}
	return nil
}

// linesNotIn joins the lines that are not among the others.
func linesNotIn(others, lines []string) string {
	isCommon := func(line string) bool { return slices.Contains(others, line) }
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), isCommon), "\n")
}

// leaderAmong waits until there is a leader, and returns its host.
func leaderAmong(t *testing.T, hosts []*testbed.Host) (leader *testbed.Host) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		got, err := roles(hosts[0])
		if err != nil {
			return err
		}
		for _, h := range hosts {
			if got[h.Name] == "Ready Leader" {
				leader = h
				return nil
			}
		}
		return fmt.Errorf("nobody leads: %v", got)
	})
	return leader
}
