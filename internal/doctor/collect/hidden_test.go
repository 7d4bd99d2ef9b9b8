package collect

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

func TestHidingSubnets(t *testing.T) {
	prefix := netip.MustParsePrefix
	s := &api.NodeState{Node: &api.Node{DataPath: "10.0.5.11"}, AddrPools: []netip.Prefix{api.DefaultPool}, Networks: map[string]*api.Network{}}
	for name, subnet := range map[string]string{"dns": "10.0.0.0/24", "near": "10.0.1.0/24", "chosen": "10.0.2.0/24", "far": "10.56.0.0/24"} {
		s.Networks[name] = &api.Network{Subnets: []api.Subnet{{Prefix: prefix(subnet)}}}
		s.Networks[name].Spec.Name = name
	}
	s.Networks["chosen"].Spec.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.0.2.0/24"}}}
	server, vpc := netip.MustParseAddr("10.0.0.2"), prefix("10.0.0.0/16")
	want := []doctor.HidingSubnet{
		{Network: "dns", Subnet: prefix("10.0.0.0/24"), DNSServer: server, Neighborhood: vpc},
		{Network: "near", Subnet: prefix("10.0.1.0/24"), Neighborhood: vpc},
	}
	if got := hidingSubnets(s, []netip.Addr{server}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.AddrPools = []netip.Prefix{prefix("10.0.0.0/22")}
	if got := hidingSubnets(s, nil); len(got) > 0 {
		t.Errorf("with a pool that the user chose: %v", got)
	}
}
