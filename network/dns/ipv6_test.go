package dns

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestIPv6 sends AAAA queries on a network where some tasks have no IPv6 address, from clients with and
// without an IPv6 address.
func TestIPv6(t *testing.T) {
	s := world()
	pool := netip.MustParsePrefix("fd00:1:2::/96")
	s.Networks["front"].IPv6 = pool
	single := s.Tasks["both"].Task.Networks
	dual := slices.Clone(single)
	dual[1].Dual = true
	web := *s.Endpoints["s1"]
	web.Backends = slices.Clone(web.Backends)
	web.Backends[0].Networks = slices.Clone(web.Backends[0].Networks)
	web.Backends[0].Networks[1].Dual = true
	s.Endpoints["s1"] = &web
	for _, c := range []struct {
		from []api.Attachment
		name string
		want []string
	}{
		{dual, "web.", []string{"fd00:1:2::a00:102"}},
		{dual, "tasks.web.", []string{"fd00:1:2::a00:103"}}, // The other task has no IPv6 address.
		{dual, "idle.", []string{"fd00:1:2::a00:114"}},
		{dual, "db.", nil}, // No task of this service has an IPv6 address.
		{single, "web.", nil},
	} {
		s.Tasks["both"].Task.Networks = c.from
		z := Compile(s, nil)
		query := new(dns.Msg).SetQuestion(c.name, dns.TypeAAAA)
		reply := z.answer(z.Askers[netip.MustParseAddr("10.0.1.9")], query)
		if reply == nil || reply.Rcode != dns.RcodeSuccess {
			t.Fatalf("%s: %v", c.name, reply)
		}
		var got []string
		for _, rr := range reply.Answer {
			got = append(got, rr.(*dns.AAAA).AAAA.String())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s from %v: got %v, want %v", c.name, c.from, got, c.want)
		}
		if name, ours := z.Reverse(z.Askers[netip.MustParseAddr("10.0.1.9")], netip.MustParseAddr("fd00:1:2::a00:102")); name != "Web.my_front" || !ours {
			t.Errorf("the name of web's address is %q, %t", name, ours)
		}
	}
}

// TestNoAAAA checks that DNS names have no IPv6 addresses if the tunnel between nodes does not carry IPv6, or
// after IPv6 was disabled on the network.
func TestNoAAAA(t *testing.T) {
	s := world()
	s.Node = &api.Node{Features: []api.Feature{api.FeatureIPv6}}
	s.Peers = map[string]api.Peer{"other": {}}
	front := s.Networks["front"]
	front.IPv6 = netip.MustParsePrefix("fd00:1:2::/96")
	s.Tasks["both"].Task.Networks[1].Dual = true
	hasAAAA := func(carries bool) bool {
		z := Compile(s, nil)
		z.omitIPv6(s.CutOffFromIPv6(func(bool) bool { return carries }))
		addrs, _ := z.Lookup(z.Askers[netip.MustParseAddr("10.0.1.9")], "idle")
		return slices.ContainsFunc(addrs, netip.Addr.Is6)
	}
	if !hasAAAA(true) || hasAAAA(false) {
		t.Errorf("AAAA with a tunnel that carries IPv6: %t, with one that does not: %t", hasAAAA(true), hasAAAA(false))
	}
	front.IPv6, front.FormerIPv6 = netip.Prefix{}, front.IPv6
	if hasAAAA(true) {
		t.Error("AAAA after IPv6 was turned off")
	}
}
