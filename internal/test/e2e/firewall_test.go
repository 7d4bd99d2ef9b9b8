package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// hostFirewall checks that an operator's firewall rules can close published ports without blocking
// traffic between tasks. It also checks that "shoal doctor" detects host settings that break traffic between
// tasks.
func hostFirewall(t *testing.T, bed *testbed.Bed) {
	h1, h2 := bed.Host(0), bed.Host(1)
	sh := func(t *testing.T, h *testbed.Host, script string) {
		t.Helper()
		testbed.Must(t, h.Run(t.Context(), "sh", "-ec", script))
	}
	create(t, h1, "--name", "filtered", "--constraint", "node.hostname=="+h2.Name, "--publish", "8081:80", testbed.WebV1)
	answers := func(h *testbed.Host) func() error {
		return func() error { return bed.Client().Run(t.Context(), "curl", "-fsS", "-m", "1", url(h, "8081")).Err() }
	}
	testbed.Eventually(t, patience, answers(h2))

	t.Run("DOCKER-USER", func(t *testing.T) {
		sh(t, h2, "iptables -w -I DOCKER-USER -p tcp --dport 80 -j DROP")
		if answers(h2)() == nil {
			t.Error("the port is open")
		}
		// Requests through the other node still succeed, because they reach the task through the overlay tunnel.
		testbed.Eventually(t, patience, answers(h1))
		sh(t, h2, "iptables -w -D DOCKER-USER -p tcp --dport 80 -j DROP")
	})
	t.Run("policies and MTU", func(t *testing.T) {
		sh(t, h2, `nft 'table inet mine {
			chain passing { type filter hook forward priority 0; policy drop; }
			chain arriving { type filter hook input priority 0; iifname "shl*" drop; }
			chain leaving { type filter hook postrouting priority 500; udp dport 4789 meta length > 1400 drop; }
		}'`)
		findsAll(t, h2, "inet mine passing has the policy drop", "inet mine arriving", "while packets of 1400 bytes arrive")
		finds(t, h1, doctor.CheckTraffic, "tasks that serve published ports on that node cannot be reached")
		sh(t, h2, "nft delete table inet mine")
	})
	t.Run("VPN", func(t *testing.T) {
		sh(t, h2, "ip route add default dev eth0 table 52; ip rule add pref 5270 lookup 52")
		finds(t, h2, doctor.CheckTraffic, "rule 5270 to table 52")
		sh(t, h2, "ip rule del pref 5270; ip route flush table 52")
	})
	for _, h := range bed.Hosts() {
		testbed.Eventually(t, patience, well(h))
		if links := testbed.Must(t, h.Run(t.Context(), "ip", "link")); strings.Contains(links, "doctor") {
			t.Errorf("left behind on %s:\n%s", h.Name, links)
		}
	}
}

// findsAll waits until a single run of `shoal doctor` fails and prints all of the given strings.
func findsAll(t *testing.T, h *testbed.Host, texts ...string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		r := h.Shoal("doctor")
		for _, text := range texts {
			if r.Code != 1 || !strings.Contains(r.Stdout, text) {
				return fmt.Errorf("%s exits with %d and does not find %q:\n%s", h.Name, r.Code, text, r.Stdout)
			}
		}
		return nil
	})
}
