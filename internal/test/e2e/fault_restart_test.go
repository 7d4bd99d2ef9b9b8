package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// restartsGracefully stops and starts the daemon, as an upgrade does. The containers of a service with two replicas on port
// 8080 must not be affected, and the new daemon must manage the same containers.
func restartsGracefully(t *testing.T, h, outside *testbed.Host, service string) {
	before, stops := mustLive(t, h, service), repeat.Times(2, 2, 3)
	for range stops {
		do(t, h.StopShoal)
		if err := meshed(outside, h, service, 8080, 2); err != nil {
			t.Error("without the daemon:", err)
		}
		untouched(t, h, service, before)
		do(t, startShoal(h))
		testbed.Eventually(t, patience, func() error { return settled(h, service, 2) })
		works(t, h)
		testbed.Eventually(t, patience, func() error { return onlyThese(h, map[string]int{service: 2}) })
	}
	untouched(t, h, service, before)
	if n := strings.Count(strings.Join(logLines(t, h), "\n"), "shoal stopped; containers and published ports stay up"); n != stops {
		t.Errorf("the log tells of %d stops, want %d", n, stops)
	}
}

// networkSettingsLost removes the daemon's network configuration from the
// kernel.
func networkSettingsLost(t *testing.T) {
	h, outside := node(t)
	quiet(t, h)
	deploy(t, h, "web", 2, 8080)
	before := mustLive(t, h, "web")
	works := func() error {
		for _, from := range []*testbed.Host{outside, h} {
			if err := meshed(from, h, "web", 8080, 2); err != nil {
				return err
			}
		}
		// Check explicitly that the nftables table exists. Without the table, traffic would still flow,
		// including traffic that must be blocked.
		return h.Run(t.Context(), "nft", "list", "table", "ip", "shoal_overlay").Err()
	}
	testbed.Eventually(t, patience, works)
	// Each command fails if the network configuration that it removes does not exist.
	for _, c := range []struct {
		name, command string
		within        time.Duration
	}{
		{"all nftables rules", "nft flush ruleset", soon},
		{"own tables", "nft delete table ip shoal_overlay && nft delete table ip shoal_lb", soon},
		{"rules of the forward chain", "iptables -F FORWARD && iptables -P FORWARD DROP", soon},
		{"routes to tasks", "ip -4 route show | grep 'dev shl' >/run/routes && while read -r r _; do ip route del $r || exit; done </run/routes", soon},
		{"route of the gateway", "ip route del local 169.254.1.1 dev lo table local", soon},
		{"forwarding", "sysctl -qw net.ipv4.ip_forward=0", verified},
	} {
		t.Run(c.name, func(t *testing.T) {
			testbed.Must(t, h.Run(t.Context(), "sh", "-c", c.command))
			begin := time.Now()
			testbed.Eventually(t, patience, works)
			took := time.Since(begin).Round(time.Millisecond)
			t.Logf("works %s after", took)
			if took > c.within {
				t.Errorf("it took %s until traffic flowed again, want %s at most", took, c.within)
			}
		})
	}
	untouched(t, h, "web", before)
	testbed.Eventually(t, patience, func() error { return settled(h, "web", 2) })
}

const (
	// soon is the time limit for repairing network changes that the kernel reports to the daemon. The limit
	// allows for lost SYNs on a busy machine, but is well below the interval of the periodic checks.
	soon = 8 * time.Second
	// verified is the time limit for repairing network changes that only the periodic checks detect.
	verified = 20 * time.Second
)
