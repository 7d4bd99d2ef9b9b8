package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// TestNetworkKinds tests networks with the engine's own drivers, and networks with and without IPv6, on two nodes.
func TestNetworkKinds(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	for _, h := range bed.Hosts() {
		quiet(t, h)
	}
	t.Run("node-local", func(t *testing.T) { nodeLocalNetworks(t, bed) })
	t.Run("IPv6 only where it works", func(t *testing.T) { ipv6OnlyWhereItWorks(t, bed) })
}

// nodeLocalNetworks checks that tasks on a macvlan network get IP addresses in the hosts' own subnet,
// where other machines reach them directly, and that these tasks can still publish ports. It also checks that
// tasks on a network with the bridge driver reach each other on the same node.
func nodeLocalNetworks(t *testing.T, bed *testbed.Bed) {
	m, w := bed.Host(0), bed.Host(1)
	docker := func(h *testbed.Host, args ...string) string {
		t.Helper()
		return testbed.Must(t, h.Docker(args...))
	}
	link := netip.PrefixFrom(m.IP, 24).Masked()
	docker(m, "network", "create", "-d", "macvlan", "--scope", "swarm", "--config-from", "lan-config", "--attachable", "lan")
	create(t, m, "-d", "--name", "cam", "--mode", "global", "--network", "name=lan,alias=camera", "--publish", "8080:80", testbed.WebV1)
	says(t, m, "cam", "Rejected", "this node has no configuration network lan-config: create it there with shoal network create --config-only")

	for i, h := range bed.Hosts() {
		from := link.Addr().As4()
		from[3] = byte(128 + 8*i)
		docker(h, "network", "create", "--config-only", "--subnet", link.String(), "--ip-range", netip.AddrFrom4(from).String()+"/29", "-o", "parent=eth0", "lan-config")
	}
	testbed.Eventually(t, patience, running(t, m, "cam", 2))
	for _, p := range spotsOf(t, bed, "cam") {
		addr := inspect(t, p.host, p.id).NetworkSettings.Networks["lan"].IPAddress
		// Another machine must reach the task directly.
		testbed.Eventually(t, patience, func() error {
			a, err := bed.Client().Get("http://" + addr + "/")
			if err != nil || a.Hostname != p.name() || a.ClientIP() != bed.Client().IP.String() {
				return fmt.Errorf("%s answers as %s to %s: %v", addr, a.Hostname, a.Client, err)
			}
			return nil
		})
		if r := p.must(t, webapp.Question{"name", "camera"}); len(r[0].Names) != 0 {
			t.Errorf("the alias hides the service's other tasks: %v", r[0].Names)
		}
	}
	for _, h := range bed.Hosts() {
		served(t, bed.Client(), url(h, "8080"), 2)
	}
	refused(t, w.Shoal("network", "rm", "lan-config"), "is the configuration of network lan")
	contains(t, docker(w, "run", "--rm", "--network", "lan", testbed.WebV1, "ip", "-o", "addr"), strings.TrimSuffix(link.Addr().String(), "0")+"13")

	docker(m, "network", "create", "-d", "bridge", "--scope", "swarm", "-o", "com.docker.network.bridge.name=inner0", "inner")
	create(t, m, "--name", "db", "--mode", "global", "--network", "inner", testbed.WebV1)
	create(t, m, "--name", "app", "--mode", "global", "--network", "inner", testbed.WebV1)
	for _, p := range spotsOf(t, bed, "app") {
		r := p.must(t, webapp.Question{"get", "http://db/"})
		if r[0].Error != "" {
			t.Errorf("on %s, db does not answer: %s", p.host.Name, r[0].Error)
		}
	}

	testbed.Must(t, m.Shoal("service", "rm", "cam", "db", "app"))
	for _, n := range []string{"lan", "inner"} {
		testbed.Eventually(t, patience, func() error { return m.Shoal("network", "rm", n).Err() })
	}
	for _, h := range bed.Hosts() {
		testbed.Eventually(t, patience, func() error {
			if left := testbed.Must(t, h.EngineDocker("network", "ls", "-q", "--filter", "driver=macvlan", "--filter", "label=com.shoal.network.id")); left != "" {
				return fmt.Errorf("%s still has %s", h.Name, left)
			}
			return nil
		})
	}
}
