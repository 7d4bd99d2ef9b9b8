//go:build linux

package collect

import (
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/hostfirewall"
)

func TestBypasses(t *testing.T) {
	const (
		chains   = "*filter\n:INPUT ACCEPT\n:FORWARD ACCEPT\n:DOCKER-USER -\n-A FORWARD -j DOCKER-USER\n"
		byPort   = chains + "-A DOCKER-USER -p tcp -m conntrack --ctorigdstport 80 -j DROP\n"
		allPorts = chains + "-A DOCKER-USER -i eth0 -j DROP\n"
		raw      = "*raw\n:PREROUTING ACCEPT\n-A PREROUTING -p tcp -m tcp --dport 80 -j DROP\n"
	)
	links := []uplink{{"eth0", netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}}
	ipv4Only := servedPort{Port: api.Port{Protocol: "tcp", Published: 80, Target: 8000}, task: netip.MustParseAddr("10.0.0.5"), out: "shl"}
	kernel, relayed, proxied := ipv4Only, ipv4Only, ipv4Only
	kernel.task6 = netip.MustParseAddr("fd00::5")
	relayed.listens6 = true
	proxied.listens, proxied.listens6 = true, true
	router := proxied
	router.router = true
	for name, tc := range map[string]struct {
		port               servedPort
		ipv4, ipv6         string
		openOn6, userspace int
	}{
		"no rules":                 {kernel, chains, "", 0, 0},
		"closed on IPv4":           {kernel, byPort, "", 1, 0},
		"closed on both":           {kernel, byPort, byPort, 0, 0},
		"not served on IPv6":       {ipv4Only, byPort, "", 0, 0},
		"relay avoids DOCKER-USER": {relayed, byPort, byPort, 1, 0},
		"relay closed in raw":      {relayed, byPort, raw, 0, 0},
		"userspace":                {proxied, allPorts, "", 0, 1},
		"userspace closed in raw":  {proxied, raw + allPorts, "", 1, 0},
		"router is not meant":      {router, allPorts, "", 0, 0},
		"router is meant":          {router, byPort, "", 0, 1},
	} {
		rules := hostRules{ipv4: hostfirewall.Parse(tc.ipv4), ipv6: hostfirewall.Parse(tc.ipv6)}
		got := rules.bypasses([]servedPort{tc.port}, links)
		if len(got.OpenOnIPv6) != tc.openOn6 || len(got.Userspace) != tc.userspace {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestKernelTakesTheRules(t *testing.T) {
	if k := kernelFacts(); k.Refused != "" || k.RefusedIPv6 != "" || len(k.Missing) > 0 {
		t.Errorf("%+v", k)
	}
}

func TestProxyPortRules(t *testing.T) {
	rules := hostfirewall.Parse("*filter\n:INPUT DROP\n-A INPUT -i eth1 -p tcp -m tcp --dport 80 -j ACCEPT\n")
	links := []uplink{{name: "eth0", ipv4: netip.MustParseAddr("192.0.2.1")}, {name: "eth1", ipv4: netip.MustParseAddr("198.51.100.1")}}
	if got := evaluateProxyPort(rules, links, 80); !got.Succeeded {
		t.Errorf("a port that is open on one interface: %+v", got)
	}
	if got := evaluateProxyPort(rules, links, 443); got.Problem == "" {
		t.Errorf("a closed port: %+v", got)
	}
}
