package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal/internal/test/datadir"
	"shoal/internal/test/testbed"
)

// released is the commit of the last release. Its nodes must work with those of
// this version in one cluster.
const released = "51ccca41d678ff2768f9f21e56f0a7bcd2717e3c"

// TestUpgrade upgrades a cluster from the last release to this version, node by
// node, managers first. Then the worker and a manager go back, and are upgraded again.
// No request may fail, no container may be affected, and in each mixture of versions
// user operations must work.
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
	var flows []*flow
	for _, h := range bed.Hosts() {
		quiet(t, h, `ERROR\tcluster\.(port\.)?raft\t`, writtenByNewer) // the first while managers restart
		flows = append(flows, startFlow(t, bed.Client(), url(h, "8080")))
	}

	old := leaderAmong(t, managers)
	followers := slices.DeleteFunc(slices.Clone(managers), func(h *testbed.Host) bool { return h == old })
	first := followers[0]
	u.to(t, now, first)
	if leaderAmong(t, managers) != old {
		t.Error("the leader changed while a follower was upgraded")
	}
	// The new version must also lead managers of the last release. A leader that stops hands over
	// to one of the others.
	for i := 0; leaderAmong(t, managers) != first; i++ {
		if i == 20 {
			t.Fatalf("%s never became the leader", first.Name)
		}
		u.restart(t, before, leaderAmong(t, managers))
	}
	u.to(t, before, worker)
	u.to(t, now, followers[1])
	u.to(t, now, old, worker)
	if leaderAmong(t, managers) != first {
		t.Error("the leader changed while the others were upgraded")
	}
	u.to(t, before, worker)
	u.to(t, now, worker)
	t.Run("refused downgrade", func(t *testing.T) { u.refusesDowngrade(t, before, old) })

	// A manager can go back as a worker, and be promoted again.
	u.managers = slices.DeleteFunc(slices.Clone(managers), func(h *testbed.Host) bool { return h == old })
	testbed.Must(t, first.Shoal("node", "demote", old.Name))
	u.ready(t)
	u.to(t, before, old)
	testbed.Must(t, first.Shoal("node", "promote", old.Name))
	u.managers = managers
	u.ready(t)
	u.to(t, now, old)

	for _, f := range flows {
		f.check(t)
	}
	t.Run("gets IPv6", func(t *testing.T) { u.getsIPv6(t, bed.Client()) })
	t.Run("older worker joins", func(t *testing.T) { u.olderWorkerJoins(t, before, worker) })
	u.sameOnDisk(t) // stops the daemons
}

// olderWorkerJoins has the last release join with an additional token. Beside it, the cluster cannot move to a
// WireGuard network.
func (u *upgrade) olderWorkerJoins(t *testing.T, before string, h *testbed.Host) {
	m := u.managers[0]
	u.restart(t, before, h)
	testbed.Must(t, h.Shoal("swarm", "leave"))
	testbed.Must(t, m.Shoal("node", "rm", "--force", h.Name))
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("swarm", "join-token", "-q", "worker", "--ttl", "1h", "--label", "pool=spot")))
	testbed.Must(t, h.Shoal("swarm", "join", "--token", token, m.IP.String()+":2377"))
	u.ready(t)
	if got := strings.TrimSpace(testbed.Must(t, m.Shoal("node", "ls", "--filter", "node.label=pool=spot", "--format", "{{.Hostname}}"))); got != h.Name {
		t.Errorf("nodes with the token's label: %q, want %s", got, h.Name)
	}
	refused(t, m.Shoal("swarm", "update", "--wireguard"), "node "+h.Name+" cannot move to a WireGuard network: its shoal is too old")
}

// getsIPv6 gives published ports IPv6 while tasks without it go on beside the new ones.
func (u *upgrade) getsIPv6(t *testing.T, client *testbed.Host) {
	h := u.managers[0]
	testbed.Must(t, h.Shoal("network", "update", "--ipv6", "ingress"))
	create(t, h, "--name", "beside", "--mode", "global", "--publish", "8081:80", testbed.WebV1)
	load := startLoad(t, client, url(h, "8081"))
	update(t, h, "--force", "web")
	for _, h := range u.hosts {
		testbed.Eventually(t, patience, func() error {
			a, err := client.Get(byIPv6(url(h, "8080")))
			if err == nil && a.ClientIP() != client.IPv6().String() {
				err = fmt.Errorf("a task saw %s", a.ClientIP())
			}
			return err
		})
	}
	load.unharmed(t)
}

// newFields matches fields of nodes and tasks that the last release does not know.
// A manager that has run it lacks them until the node reports to another leader.
var newFields = regexp.MustCompile(`,"(Ranges|Features|HostAddrs|HeldAddrs|MustListen)":\[[^]]*\]|,"(Listening|Second)":\{[^}]*\}`)

type upgrade struct {
	hosts, managers []*testbed.Host
	web             map[string]life
	steps           int
}

// to installs another binary on hosts, restarts their daemons one after the
// other, and uses the cluster.
func (u *upgrade) to(t *testing.T, binary string, changed ...*testbed.Host) {
	t.Helper()
	begin := time.Now()
	for _, h := range changed {
		u.restart(t, binary, h)
	}
	u.steps++
	asked := u.managers[u.steps%len(u.managers)] // each step uses another manager
	name, secret := fmt.Sprintf("s%d", u.steps), fmt.Sprintf("secret of step %d", u.steps)
	pipe(t, asked, secret, "secret", "create", name, "-")

	// Use what another mixture of versions has created.
	if u.steps > 1 {
		testbed.Must(t, asked.Shoal("service", "rm", fmt.Sprintf("s%d", u.steps-1)))
	}
	testbed.Must(t, asked.Shoal("service", "scale", fmt.Sprintf("scaled=%d", 1+u.steps%2)))
	update(t, asked, "--secret-add", name, "scaled")
	// The changed nodes must run new tasks.
	args := []string{"--name", name, "--mode", "global", "--secret", name}
	for _, h := range u.hosts {
		if !slices.Contains(changed, h) {
			args = append(args, "--constraint", "node.hostname!="+h.Name)
		}
	}
	create(t, asked, append(args, testbed.WebV1)...)
	u.haveSecret(t, asked, name, secret, "scaled", 1+u.steps%2)
	u.haveSecret(t, asked, name, secret, name, len(changed))
	u.untouched(t)
	t.Logf("step %d, %s: %d hosts run %s", u.steps, time.Since(begin).Round(time.Millisecond), len(changed),
		strings.TrimSpace(testbed.Must(t, changed[0].Run(t.Context(), binary, "--version"))))
}

// restart installs another binary on a host, and restarts its daemon.
func (u *upgrade) restart(t *testing.T, binary string, h *testbed.Host) {
	t.Helper()
	do(t, h.StopShoal)
	h.Install(binary)
	do(t, startShoal(h))
	u.ready(t)
}

// haveSecret fails the test unless n containers of a service run, with a secret.
func (u *upgrade) haveSecret(t *testing.T, asked *testbed.Host, name, secret, service string, n int) {
	t.Helper()
	wanted, found := ids(t, asked, service), 0
	for _, h := range u.hosts {
		for task, c := range mustLive(t, h, service) {
			if _, ok := wanted[task]; !ok {
				continue // it is stopping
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

// ready waits until every manager answers and says that all nodes are ready: the
// last release refuses requests while it starts.
func (u *upgrade) ready(t *testing.T) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		for _, m := range u.managers {
			got, err := roles(m)
			if err != nil {
				return err
			}
			for _, h := range u.hosts {
				want := []string{"Ready Leader", "Ready Reachable"}
				if !slices.Contains(u.managers, h) {
					want = []string{"Ready"}
				}
				if !slices.Contains(want, strings.TrimSpace(got[h.Name])) {
					return fmt.Errorf("%s says %v", m.Name, got)
				}
			}
		}
		return nil
	})
}

func (u *upgrade) untouched(t *testing.T) {
	t.Helper()
	if now := everywhere(t, u.hosts, "web"); !maps.Equal(u.web, now) {
		t.Errorf("step %d touched containers:\nbefore %v\nafter  %v", u.steps, u.web, now)
	}
}

// writtenByNewer is what a daemon says of the data of a later release.
const writtenByNewer = "run the release that wrote it, or a later one"

// refusesDowngrade starts the last release on a manager's data, which has a later format. It must
// say so and end, and leave everything as it was.
func (u *upgrade) refusesDowngrade(t *testing.T, before string, h *testbed.Host) {
	t.Helper()
	do(t, h.StopShoal)
	later := testbed.Binary(t)
	was := checksums(t, h)
	h.Install(before)
	// It may answer until it has read the file.
	if err := h.StartShoal(t.Context()); err != nil && !strings.Contains(err.Error(), writtenByNewer) {
		t.Error(err)
	}
	testbed.Eventually(t, patience, func() error {
		if up, err := h.ShoalRunning(); err != nil || up {
			return fmt.Errorf("the daemon runs (%t, %v) with the data of a later release", up, err)
		}
		return nil
	})
	if !slices.ContainsFunc(logLines(t, h), func(line string) bool { return strings.Contains(line, writtenByNewer) }) {
		t.Errorf("the daemon does not say %q", writtenByNewer)
	}
	if now := checksums(t, h); now != was {
		t.Errorf("the daemon changed the data that it refused:\n%s\ninstead of\n%s", now, was)
	}
	h.Install(later)
	do(t, startShoal(h))
	u.ready(t)
	u.untouched(t)
}

// checksums returns those of all files of a node's identity and raft log.
func checksums(t *testing.T, h *testbed.Host) string {
	t.Helper()
	return run(t, h.DataDir(), "sh", "-c", "find node.json raft tls -type f | sort | xargs sha256sum")
}

// sameOnDisk kills all managers at once and compares their stored objects.
func (u *upgrade) sameOnDisk(t *testing.T) {
	t.Helper()
	var all sync.WaitGroup
	for _, h := range u.managers {
		all.Go(func() {
			if err := h.KillShoal(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	var want []string
	for _, h := range u.managers {
		got, err := datadir.Objects(h.DataDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		for i := range got {
			got[i] = newFields.ReplaceAllString(got[i], "")
		}
		if want == nil {
			want = got
		}
		if !slices.Equal(want, got) {
			t.Errorf("%s has other objects than %s:\n%s\nand\n%s", h.Name, u.managers[0].Name, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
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

// buildReleased returns the path of the last release's binary: the one that
// SHOAL_RELEASED_BIN names, or one built from this repository's history.
func buildReleased(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("SHOAL_RELEASED_BIN"); path != "" {
		return path
	}
	return buildCommit(t, released)
}

// buildCommit returns the path of a binary that is built from a commit in this repository's history.
func buildCommit(t *testing.T, commit string) string {
	t.Helper()
	root := strings.TrimSpace(run(t, "", "go", "list", "-m", "-f", "{{.Dir}}"))
	if err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("release %s is not in this copy of the source; clone the whole history", commit)
	}
	dir := t.TempDir()
	source, archive, binary := filepath.Join(dir, "source"), filepath.Join(dir, "source.tar"), filepath.Join(dir, "released", "shoal")
	if err := os.Mkdir(source, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, root, "git", "archive", "-o", archive, commit)
	run(t, source, "tar", "-xf", archive)
	run(t, source, "go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", binary, ".")
	return binary
}

func run(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(argv, " "), err, &stderr)
	}
	return string(out)
}
