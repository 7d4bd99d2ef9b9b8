package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// ipv6OnlyWhereItWorks checks that a network has IPv6 only if the network or the cluster requests it,
// that IPv6 clients reach a server that listens only on IPv4, and that IPv6 can be removed from a network
// while its services are running.
func ipv6OnlyWhereItWorks(t *testing.T, bed *testbed.Bed) {
	m, client := bed.Host(0), bed.Client()
	testbed.Must(t, m.Shoal("network", "create", "-d", "overlay", "four"))
	testbed.Must(t, m.Shoal("swarm", "update", "--default-ipv6"))
	testbed.Must(t, m.Shoal("network", "create", "-d", "overlay", "--attachable", "six"))
	create(t, m, "--name", "web", "--mode", "global", "--network", "four", "--network", "six", "--env", "IPV4_ONLY=1",
		"--publish", "8080:80", "--publish", "8080:80/udp", "--update-order", "start-first", testbed.WebV1)
	hasAAAA := func(name string, want bool) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			got := spotsOf(t, bed, "web")[0].must(t, webapp.Question{"name6", name})[0]
			if (len(got.Names) > 0) != want {
				return fmt.Errorf("%s has the IPv6 addresses %v", name, got.Names)
			}
			return nil
		})
	}
	hasAAAA("web.four", false)
	hasAAAA("web.six", true)
	for _, h := range bed.Hosts() {
		served(t, client, byIPv6(url(h, "8080")), 2)
		if _, err := client.AskUDP("["+h.IPv6().String()+"]:8080", "hello", 5*time.Second); err != nil {
			t.Errorf("UDP by %s: %v", h.Name, err)
		}
	}

	load := startLoadEvery(t, client, url(m, "8080"), longLoadInterval)
	testbed.Must(t, m.Shoal("network", "update", "--ipv6=false", "six"))
	hasAAAA("web.six", false)
	subnets := testbed.Must(t, m.Shoal("network", "inspect", "--format", "{{range .IPAM.Config}}{{.Subnet}}{{end}}", "four", "six"))
	if strings.Contains(subnets, ":") {
		t.Errorf("the networks have the subnets %s", subnets)
	}
	testbed.Eventually(t, patience, func() error { // retry until the network on the node's engine no longer has IPv6
		got := m.Docker("run", "--rm", "--network", "six", testbed.WebV1, "ip", "-6", "addr", "show", "eth0")
		if strings.Contains(got.Stdout, "scope global") {
			return fmt.Errorf("a new container has IPv6: %s", got.Stdout)
		}
		return got.Err()
	})
	// The new tasks listen on IPv6, so the published port is now forwarded by the kernel instead of the
	// userspace proxy.
	update(t, m, "--env-rm", "IPV4_ONLY", "web")
	load.unharmed(t)
	task := spotsOf(t, bed, "web")[0]
	if got := task.must(t, webapp.Question{"name6", task.name()})[0]; len(got.Names) > 0 {
		t.Errorf("the task's own hostname has the IPv6 addresses %v", got.Names)
	}
	contains(t, testbed.Must(t, task.host.Exec(t.Context(), nil, task.id, "cat", "/etc/hosts")), task.addrs["ingress"]+"\t"+task.name())
	if a, err := client.Get(byIPv6(url(m, "8080"))); err != nil || a.ClientIP() != client.IPv6().String() {
		t.Errorf("a task that listens on IPv6 answered %+v, %v", a, err)
	}
}
