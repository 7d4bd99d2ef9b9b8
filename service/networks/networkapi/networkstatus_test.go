package networkapi

import (
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func TestSubnetStatus(t *testing.T) {
	p, a := netip.MustParsePrefix, netip.MustParseAddr
	for name, tt := range map[string]struct {
		subnet api.Subnet
		held   []string
		want   endpoint.SubnetStatus
	}{
		"empty":              {api.Subnet{Prefix: p("10.0.0.0/24"), Gateway: a("10.0.0.1")}, nil, endpoint.SubnetStatus{IPsInUse: 3, DynamicIPsAvailable: 253}},
		"in use":             {api.Subnet{Prefix: p("10.0.0.0/24"), Gateway: a("10.0.0.1")}, []string{"10.0.0.2", "10.0.0.3", "10.0.1.2"}, endpoint.SubnetStatus{IPsInUse: 5, DynamicIPsAvailable: 251}},
		"with a range":       {api.Subnet{Prefix: p("10.0.0.0/24"), Gateway: a("10.0.0.1"), Range: p("10.0.0.128/25")}, []string{"10.0.0.130"}, endpoint.SubnetStatus{IPsInUse: 4, DynamicIPsAvailable: 126}},
		"reserved for hosts": {api.Subnet{Prefix: p("10.0.0.0/24"), Gateway: a("10.0.0.1"), Aux: map[string]netip.Addr{"router": a("10.0.0.1"), "nas": a("10.0.0.9")}}, nil, endpoint.SubnetStatus{IPsInUse: 4, DynamicIPsAvailable: 252}},
		"point to point":     {api.Subnet{Prefix: p("10.0.0.0/31")}, []string{"10.0.0.0"}, endpoint.SubnetStatus{IPsInUse: 1, DynamicIPsAvailable: 1}},
		"IPv6":               {api.Subnet{Prefix: p("fd00::/64"), Gateway: a("fd00::1")}, nil, endpoint.SubnetStatus{IPsInUse: 2, DynamicIPsAvailable: 1<<64 - 3}},
	} {
		var held []netip.Addr
		for _, h := range tt.held {
			held = append(held, a(h))
		}
		if got := subnetStatus(tt.subnet, held); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
