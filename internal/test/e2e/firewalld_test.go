package e2e

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// TestFirewalld covers hosts with firewalld, whose chains reject packets that other nftables tables accept.
// Tasks must still resolve DNS names, reach other tasks and be reachable. This must also hold after a reload,
// which discards firewalld's runtime configuration.
func TestFirewalld(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	h := bed.Host(0)
	do(t, h.StopShoal)
	do(t, h.StopEngine)
	// These are the ports that docs/reference/networks.md requires to be open between nodes.
	firewall, err := h.StartFirewalld(t.Context(), "2377/tcp", "2377/udp", "4789/udp")
	if err != nil {
		t.Fatal(err)
	}
	do(t, h.StartEngine)
	do(t, startShoal(h))
	m, w := bed.Host(0), bed.Host(1)
	testbed.Must(t, m.Shoal("swarm", "init"))
	join(t, m, w, "worker")
	testbed.Must(t, m.Shoal("network", "create", "-d", "overlay", "app"))
	create(t, m, "--name", "web", "--mode", "global", "--network", "app", "--publish", "8080:80", testbed.WebV1)

	works := func(when string) {
		t.Helper()
		for _, p := range spotsOf(t, bed, "web") {
			testbed.Eventually(t, patience, func() error {
				r, err := p.talk(t, webapp.Question{"name", "tasks.web"}, webapp.Question{"get", "http://web/"})
				if err != nil || len(r[0].Names) != 2 || r[1].Error != "" {
					return fmt.Errorf("%s, the task on %s finds %v %s; web: %s; %v", when, p.host.Name, r[0].Names, r[0].Error, r[1].Error, err)
				}
				return nil
			})
		}
		for _, h := range bed.Hosts() {
			served(t, bed.Client(), url(h, "8080"), 2)
		}
	}
	works("at first")
	// Retry, because on a busy machine the reload takes longer than firewall-cmd waits for a response.
	testbed.Eventually(t, patience, func() error { return firewall.Cmd("--reload").Err() })
	works("after a reload")
}
