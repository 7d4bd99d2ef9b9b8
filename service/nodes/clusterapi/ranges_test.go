package clusterapi_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func ranges(use api.RangeUse, prefixes ...string) (all []api.Range) {
	for _, p := range prefixes {
		all = append(all, api.Range{Prefix: netip.MustParsePrefix(p), Use: use, Owner: "interface " + string(use)})
	}
	return all
}

// TestInitialSubnet checks that the ingress network gets a subnet that the first node does not use.
func TestInitialSubnet(t *testing.T) {
	for _, c := range []struct {
		name         string
		pools        []string
		ranges       []api.Range
		pool, subnet string
	}{
		{"nothing", nil, nil, "10.0.0.0/8", "10.56.0.0/24"},
		{"the default pool, chosen", []string{"10.0.0.0/8"}, nil, "10.0.0.0/8", "10.0.0.0/24"},
		{"bridge", nil, ranges(api.RangeContainers, "10.56.0.0/24"), "10.0.0.0/8", "10.56.1.0/24"},
		{"LAN", nil, ranges(api.RangeLink, "10.56.0.0/15"), "10.0.0.0/8", "10.58.0.0/24"},
		{"company", nil, ranges(api.RangeRoute, "10.0.0.0/8"), "172.16.0.0/12", "172.16.0.0/24"},
		{"engine's pool", nil, ranges(api.RangePool, "10.0.0.0/8"), "172.16.0.0/12", "172.16.0.0/24"},
		{"VPN to everything private", nil, ranges(api.RangeRoute, "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"), "10.0.0.0/8", "10.56.0.0/24"},
		{"part of a company", []string{"10.20.0.0/16"}, ranges(api.RangeRoute, "10.0.0.0/8"), "10.20.0.0/16", "10.20.0.0/24"},
		{"part of that in use", []string{"10.20.0.0/16"}, append(ranges(api.RangeRoute, "10.0.0.0/8"), ranges(api.RangeLink, "10.20.0.0/24")...), "10.20.0.0/16", "10.20.1.0/24"},
	} {
		f, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: swarm.InitRequest{DefaultAddrPool: c.pools}, Ranges: c.ranges})
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if pool, subnet := f.Cluster.DefaultAddrPool[0], f.Ingress.Subnets[0].Prefix.String(); pool != c.pool || subnet != c.subnet || len(f.Node.Ranges) != len(c.ranges) {
			t.Errorf("%s: %s of %s, want %s of %s", c.name, subnet, pool, c.subnet, c.pool)
		}
	}
	_, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: swarm.InitRequest{DefaultAddrPool: []string{"10.20.0.0/16"}}, Ranges: ranges(api.RangeLink, "10.0.0.0/8")})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "address pool 10.20.0.0/16 has no free subnet of size 24, because this host already uses 10.0.0.0/8 (interface link); choose another pool with --default-addr-pool")
}

// TestChosenSubnetInUse checks that a subnet chosen by the user is rejected if a node already uses that subnet.
func TestChosenSubnetInUse(t *testing.T) {
	w := controltest.New(t)
	node, _ := w.View().Nodes.Get("node1")
	node = api.Clone(node)
	node.Ranges = append(ranges(api.RangeLink, "10.5.0.0/16"), ranges(api.RangeRoute, "10.6.0.0/16", "10.0.0.0/8")...)
	w.Put(node)
	for subnet, says := range map[string]string{
		"10.5.1.0/24": "subnet 10.5.1.0/24 overlaps 10.5.0.0/16 (interface link), which node n1 uses itself: choose addresses that no node uses",
		"10.4.0.0/14": "10.5.0.0/16 (interface link)",
		"10.6.0.0/16": "10.6.0.0/16 (interface route)",
		// This subnet is only a part of a range that the node has a route to. The choice counts as deliberate
		// and is accepted.
		"10.6.1.0/24": "",
		"10.7.0.0/24": "",
	} {
		_, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("n"+strings.NewReplacer(".", "", "/", "").Replace(subnet), controltest.InSubnet(network.IPAMConfig{Subnet: subnet})))
		if says == "" && err != nil || says != "" && (err == nil || !strings.Contains(err.Error(), says)) {
			t.Errorf("%s: %v, want %q", subnet, err, says)
		}
	}
}
