package e2e

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/task/stay"
)

// powerCycle simulates a reboot. It kills all processes on a host, removes shoal's configuration from the
// host's kernel, and starts the host again.
func powerCycle(t *testing.T, h *testbed.Host) {
	t.Helper()
	if err := h.Crash(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Run(t.Context(), "sh", "-ec", `nft flush ruleset
		for l in $(ip -o link | grep -oE ': (shl|shoal)[^:@]*' | cut -c3-); do ip link del $l 2>/dev/null || ! ip link show $l; done
		for p in $(ip rule | cut -d: -f1 | grep -vE '^(0|32766|32767)$'); do ip rule del pref $p; done
		ip route del local 169.254.1.1 dev lo table local`))
	if err := h.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestSiteWorksAlone disconnects two workers from their manager. One worker reboots and must serve its
// clients with the same containers as before. When the connection is restored, that worker must get the
// update that it missed.
func TestSiteWorksAlone(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 2)
	siteWorksAlone(t, bed, bed.Host(0).LinkDown, bed.Host(0).LinkUp, "db.shop", "till.closed")
}

// TestSiteBehindNATWorksAlone is like TestSiteWorksAlone, but uses a WireGuard network, with which encrypted
// networks keep working after the reboot. The outage lasts long enough for all retry backoffs to reach their
// maximum. Afterwards, a node reboots while it is connected.
func TestSiteBehindNATWorksAlone(t *testing.T) {
	if os.Getenv("SHOAL_SOAK") == "" {
		t.Skip("takes three minutes: set SHOAL_SOAK")
	}
	bed := testbed.Start(t, 3)
	m, edge, peer := bed.Host(0), bed.Host(1), bed.Host(2)
	router := testbed.Behind(t, testbed.PortRestricted, edge, peer).Router()
	testbed.Must(t, m.Shoal("swarm", "init", "--wireguard"))
	join(t, m, edge, "worker")
	join(t, m, peer, "worker")
	siteWorksAlone(t, bed, router.LinkDown, func() error {
		time.Sleep(90 * time.Second) // the length of the outage
		return router.LinkUp()
	}, "db.shop", "db.closed")

	testbed.Eventually(t, patience, running(t, m, "db", 1))
	before := ids(t, m, "db")
	powerCycle(t, peer)
	testbed.Eventually(t, patience, func() error {
		if db := tasks(t, m, "db")[0]; db.Status.Message != "started again after a reboot" {
			return fmt.Errorf("db: %+v", db.Status)
		}
		return peer.Exec(t.Context(), nil, containerOf(tasks(t, m, "db")[0]), "cat", "/run/secrets/key").Err()
	})
	if now := ids(t, m, "db"); !maps.Equal(now, before) {
		t.Errorf("tasks and containers were %v, and are %v", before, now)
	}
}

// siteWorksAlone needs a manager and two workers. The function cut disconnects the workers from the manager.
// After its node has rebooted, the task must be able to reach the given names.
func siteWorksAlone(t *testing.T, bed *testbed.Bed, cut, connect func() error, names ...string) {
	m, edge, peer := bed.Host(0), bed.Host(1), bed.Host(2)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, m.Shoal("http", "ca"))))
	testbed.Must(t, m.Shoal("network", "create", "--driver", "overlay", "shop"))
	testbed.Must(t, m.Shoal("network", "create", "--driver", "overlay", "--opt", "encrypted", "closed"))
	testbed.Must(t, m.Shoal("node", "update", "--label-add", "shoal.stay=true", peer.Name))
	pipe(t, m, canary, "secret", "create", "key", "-")
	start := func(name string, on *testbed.Host, args ...string) {
		create(t, m, append(append([]string{"--detach", "--name", name, "--constraint", "node.hostname==" + on.Name}, args...), testbed.WebV1)...)
	}
	start("till", edge, "--network", "shop", "--network", "closed", "--secret", "key", "--publish", "8080:80", "--label", "shoal.http=till.test")
	start("db", peer, "--network", "shop", "--network", "closed", "--secret", "key")
	start("other", edge, "--network", "shop") // without the label
	testbed.Eventually(t, patience, running(t, m, "till", 1))
	// Adding the shoal.stay label must also affect a task that is already running.
	till := tasks(t, m, "till")[0]
	update(t, m, "--detach", "--label-add", "shoal.stay=true", "till")
	testbed.Eventually(t, patience, running(t, m, "db", 1))
	testbed.Eventually(t, patience, running(t, m, "other", 1))
	before, other := ids(t, m, "till"), containerOf(tasks(t, m, "other")[0])
	owner := seal.Owner{NodeID: till.NodeID, ClusterID: strings.TrimSpace(testbed.Must(t, m.Docker("info", "--format", "{{.Swarm.Cluster.ID}}")))}
	kept := filepath.Join(edge.DataDir(), "worker", "stay")
	testbed.Eventually(t, patience, func() error { return keeps(edge, owner, "till.test", tasks(t, m, "db")[0].ID) })

	serves := func() error {
		for _, h := range []*testbed.Host{edge, peer} {
			if a, err := peer.Get(url(h, "8080")); err != nil || a.Version != "v1" {
				return fmt.Errorf("port of %s: %+v, %v", h.Name, a, err)
			}
		}
		for _, name := range names {
			if _, err := inside(edge, containerOf(till), "get", "http://"+name+"/"); err != nil {
				return err
			}
		}
		if r := edge.Exec(t.Context(), nil, containerOf(till), "cat", "/run/secrets/key"); r.Stdout != canary {
			return fmt.Errorf("secret: %+v", r)
		}
		return nil
	}
	testbed.Eventually(t, patience, serves)

	if err := cut(); err != nil {
		t.Fatal(err)
	}
	hasRoles(t, m, map[string]string{m.Name: "Ready Leader", edge.Name: "Down", peer.Name: "Down"})
	says(t, m, "till", "Running", "its node is down")
	powerCycle(t, edge)
	contains(t, testbed.Must(t, m.Shoal("service", "ls", "--format", "{{.Name}} {{.Replicas}}")), "till 0/1")
	contains(t, testbed.Must(t, m.Shoal("service", "update", "--no-resolve-image", "--update-monitor", "1s", "--image", testbed.WebV2, "db")), "1 on nodes that are down")
	testbed.Eventually(t, patience, serves)
	if status, text, _ := page(t, browser(t, peer, edge, roots, false), "https://till.test/"); status != http.StatusOK {
		t.Errorf("the route: %d %s", status, text)
	}
	// The other worker has never had a client for this route.
	if status, text, _ := page(t, browser(t, edge, peer, roots, false), "https://till.test/"); status != http.StatusOK {
		t.Errorf("the route at the other worker: %d %s", status, text)
	}
	testbed.Eventually(t, patience, func() error {
		_, err := inside(edge, other, "get", "http://db/")
		return err
	})

	if err := connect(); err != nil {
		t.Fatal(err)
	}
	back := time.Now()
	hasRoles(t, m, map[string]string{m.Name: "Ready Leader", edge.Name: "Ready", peer.Name: "Ready"})
	t.Logf("both nodes are ready %s after the link", time.Since(back).Round(100*time.Millisecond))
	testbed.Eventually(t, patience, func() error {
		if rep, err := inside(edge, containerOf(till), "get", "http://db/"); err != nil || rep.Version != "v2" {
			return fmt.Errorf("db: %+v, %v", rep, err)
		}
		_, err := m.Get(url(m, "8080"))
		return err
	})
	if now := ids(t, m, "till"); !maps.Equal(now, before) {
		t.Errorf("tasks and containers were %v, and are %v", before, now)
	}
	testbed.Must(t, edge.Shoal("swarm", "leave"))
	if _, err := os.Stat(kept); !os.IsNotExist(err) {
		t.Errorf("the kept state after leaving: %v", err)
	}
}

// keeps returns an error unless a worker has saved to disk the TLS certificate for a domain and the route to a task.
func keeps(h *testbed.Host, owner seal.Owner, name, taskID string) error {
	k := stay.New(stay.Config{Log: zap.NewNop(), Disk: stay.Disk{
		Path: filepath.Join(h.DataDir(), "worker/stay"), KeyPath: filepath.Join(h.DataDir(), "tls/stay.key"), Owner: owner,
	}})
	s := k.Load()
	if _, ok := k.Certificate(name); !ok || s.Remotes[taskID] == nil {
		return fmt.Errorf("%s has not kept all yet: %+v", h.Name, s)
	}
	return nil
}
