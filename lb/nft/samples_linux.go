package nft

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// SampleRuleset returns the routing mesh's nftables table for a fictitious node that uses every kind of rule.
// It is used to test whether a kernel accepts the rules. Counters, conntrack timeouts and packet holding are
// omitted, because the mesh works without them.
func SampleRuleset(f netkit.Family) *netkit.Ruleset {
	subnet := netip.MustParsePrefix("10.0.0.0/24")
	if f == netkit.IPv6 {
		subnet = netip.MustParsePrefix("fd00::/64")
	}
	vip := subnet.Addr().Next()
	tasks := []netip.Addr{vip.Next(), vip.Next().Next()}
	return ruleset(f, lb.Table{
		NodeAddr: netip.MustParseAddr("192.0.2.1"),
		Subnets:  []netip.Prefix{subnet},
		Ports: []lb.Port{
			{Protocol: "tcp", Published: 8080, Target: 80, Backends: tasks},
			{Protocol: "udp", Published: 8081, Target: 80, Backends: tasks, HostIP: vip},
		},
		VIPs:           []lb.VIP{{Addr: vip, Backends: tasks}},
		SharedNetworks: []lb.SharedNetwork{{From: subnet, To: tasks[0]}},
	}, nil)
}
