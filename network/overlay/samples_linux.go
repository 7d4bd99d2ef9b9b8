package overlay

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// SampleRulesets returns the overlay's nftables tables for a fictitious node that uses every kind of rule, in
// order to test whether a kernel accepts them. The table for conntrack zones is omitted, because the overlay
// works without it.
func SampleRulesets(f netkit.Family) []*netkit.Ruleset {
	subnet, host := netip.MustParsePrefix("10.0.0.0/24"), netip.MustParseAddr("192.0.2.1")
	if f == netkit.IPv6 {
		subnet = netip.MustParsePrefix("fd00::/64")
	}
	s := State{
		Family: f, Host: host, HidesClients: true, Daemons: Daemons{Own: 2377},
		Networks: []Network{{ID: "sample", Subnets: []netip.Prefix{subnet}}},
		Tunnel:   Tunnel{Local: host, Port: defaultPort, Peers: []Peer{{Addr: host.Next(), Mark: netkit.Mark(0)}}},
	}
	bridges := []string{"docker0"}
	restricted := Restricted{Subnets: []netip.Prefix{subnet}, Groups: []Group{{Tasks: []netip.Addr{subnet.Addr().Next()}}}}
	restricted.Ingress = Ingress{Subnets: restricted.Subnets, Tasks: []StackTask{{Addr: subnet.Addr().Next(), Stack: "sample", IsLocal: true}}}
	all := []*netkit.Ruleset{ruleset(s, bridges), clientsRuleset(f, restricted, nil)}
	if f == netkit.IPv6 {
		all = append(all, hostOnlyRuleset(bridges))
	}
	return all
}
