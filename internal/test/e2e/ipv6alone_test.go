package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func dropIPv4(t *testing.T, h *testbed.Host) {
	t.Helper()
	testbed.Must(t, h.Run(t.Context(), "ip", "-4", "addr", "flush", "dev", "eth0"))
}

// joinWithIPv6Alone makes the third host of a running IPv4 cluster leave and rejoin as a manager with only
// IPv6. The global service "web" must be on the network "closed", and the global service "plain" on the
// network "open".
func joinWithIPv6Alone(t *testing.T, bed *testbed.Bed) {
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, h3.Shoal("swarm", "leave"))
	testbed.Must(t, h1.Shoal("node", "rm", "--force", "h3"))
	testbed.Must(t, h1.Shoal("node", "promote", "h2"))
	dropIPv4(t, h3)
	token := strings.TrimSpace(testbed.Must(t, h1.Shoal("swarm", "join-token", "-q", "manager")))
	refused(t, h3.Shoal("swarm", "join", "--token", token, h1.IP.String()), "has no IPv4 address", "specify an IPv6 address")
	// Node h2 is not the leader, so it must give the joining node the leader's IPv6 address.
	testbed.Eventually(t, patience, func() error { return h2.Shoal("node", "ls").Err() })
	contains(t, h2.Shoal("swarm", "join-token", "manager").Stderr, "["+h2.IPv6().String()+"]:2377")
	testbed.Must(t, h3.Shoal("swarm", "join", "--token", token, h2.IPv6().String()))

	whole := func() {
		t.Helper()
		for service, way := range map[string][2]string{"web": {"closed", "/confidential"}, "plain": {"open", "/readable"}} {
			testbed.Eventually(t, patience, running(t, h3, service, 3))
			reachEachOther(t, spotsOf(t, bed, service), way[0], way[1])
		}
		for _, h := range bed.Hosts() {
			testbed.Eventually(t, patience, well(h))
		}
	}
	whole()

	// Test an image that exists only on node h1, with both IPv4 and IPv6 clients.
	dir := t.TempDir()
	stack{dir: dir, m: h1}.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nCOPY Dockerfile /\n")
	testbed.Must(t, h1.EngineDocker("build", "-q", "-t", "127.0.0.1:9/own:v1", dir))
	create(t, h1, "--name", "own", "--mode", "global", "--publish", "8080:80", "127.0.0.1:9/own:v1")
	served(t, bed.Client(), url(h1, "8080"), 3)
	served(t, bed.Client(), byIPv6(url(h3, "8080")), 3)
	// The IPv6-only host must itself reach tasks on other nodes over IPv4. Its built-in reverse proxy also
	// depends on this.
	served(t, h3, "http://127.0.0.1:8080/", 3)
	testbed.Must(t, h1.Shoal("service", "update", "-d", "--label-add", "shoal.http=own.test", "--label-add", "shoal.http.tls=off", "--label-add", "shoal.http.port=80", "own"))
	seen := map[string]bool{}
	testbed.Eventually(t, patience, func() error {
		r := h3.Run(t.Context(), "curl", "-fsm2", "-H", "Host: own.test", "http://[::1]/")
		if task, _, ok := strings.Cut(r.Stdout, "\n"); ok {
			seen[task] = true
		}
		if len(seen) < 3 {
			return fmt.Errorf("the route leads to %d of 3 tasks: %v", len(seen), r.Err())
		}
		return nil
	})
	testbed.Must(t, h1.Shoal("service", "update", "-d", "--label-rm", "shoal.http", "--label-rm", "shoal.http.tls", "--label-rm", "shoal.http.port", "own"))

	restart(t, h3) // After the restart, the node must find the managers from its saved state.
	restart(t, h1) // Restart the leader so that another manager becomes the leader.
	whole()

	// Node h2 is about to lose its IPv6 address, which it can report only to a leader that has IPv4.
	if leaderAmong(t, bed.Hosts()) == h3 {
		if err := h3.KillShoal(t.Context()); err != nil {
			t.Fatal(err)
		}
		leaderAmong(t, []*testbed.Host{h1, h2})
		if err := h3.StartShoal(t.Context()); err != nil {
			t.Fatal(err)
		}
		whole()
	}

	address := h2.IPv6().String() + "/120"
	testbed.Must(t, h2.Run(t.Context(), "ip", "addr", "del", address, "dev", "eth0"))
	finds(t, h2, doctor.CheckReach, "h2 has only IPv4, and h3 has only IPv6")
	testbed.Must(t, h2.Run(t.Context(), "ip", "addr", "add", address, "dev", "eth0", "nodad"))
	testbed.Eventually(t, patience, well(h2))

	// Change only the flags of the IPv6 address, not the address itself.
	for _, preferred := range []string{"0", "forever"} {
		testbed.Must(t, h2.Run(t.Context(), "ip", "addr", "change", address, "dev", "eth0", "nodad", "preferred_lft", preferred))
		testbed.Eventually(t, patience, func() error {
			r := h2.Shoal("swarm", "join-token", "worker")
			if strings.Contains(r.Stderr, h2.IPv6().String()) != (preferred == "forever") {
				return fmt.Errorf("with preferred_lft %s: %q", preferred, r.Stderr)
			}
			return r.Err()
		})
	}
}

// delayOwnSession keeps a manager from connecting to itself for some seconds. Other nodes then get their sessions
// before the manager has reported its own WireGuard key through its session.
const delayOwnSession = `table ip delay {
	set ports { type inet_service; flags timeout; elements = { 2377 timeout 5s }; }
	chain input { type filter hook input priority 0; iif lo tcp dport @ports reject with tcp reset; }
}
`

// TestRestoreWithIPv6Alone restores the manager of a cluster with a WireGuard network on a host without IPv4.
// The restored manager must reconnect to a worker whose preferred WireGuard endpoint is an IPv4 address.
func TestRestoreWithIPv6Alone(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3)
	lost, worker, fresh := bed.Host(0), bed.Host(1), bed.Host(2)
	dropIPv4(t, fresh)
	contains(t, lost.Shoal("swarm", "init", "--wireguard").Stderr, "["+lost.IPv6().String()+"]:2377")
	join(t, lost, worker, "worker")
	dir := t.TempDir()
	stack{dir: dir, m: lost}.write(t, "passphrase", "correct horse\n")
	file, secret := filepath.Join(dir, "cluster.backup"), filepath.Join(dir, "passphrase")
	testbed.Must(t, lost.Shoal("backup", "save", "--passphrase-file", secret, file))
	do(t, lost.Crash)
	testbed.Must(t, fresh.RunInput(t.Context(), strings.NewReader(delayOwnSession), "nft", "-f", "-"))
	testbed.Must(t, fresh.Shoal("backup", "restore", "--passphrase-file", secret, file))
	// The worker is already listed as ready in the backup, so its status proves nothing. Promote the worker,
	// because becoming a reachable manager shows that it is connected.
	testbed.Must(t, fresh.Shoal("node", "promote", worker.Name))
	hasRoles(t, fresh, map[string]string{fresh.Name: "Ready Leader", worker.Name: "Ready Reachable"})
}
