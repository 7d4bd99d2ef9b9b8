//go:build linux

package overlay

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestSubnetsAreSeen checks that the Docker engine can see the cluster's subnets. The engine looks for used
// subnets among the routes with link scope. A cluster subnet that lies inside one of the host's own networks
// is not claimed as a whole.
func TestSubnetsAreSeen(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	ns := nettest.NewNS(t)
	ns.Must(func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := netlink.LinkSetUp(lo); err != nil {
			return err
		}
		s := state(network("a", false, "10.1.0.0/24", "10.2.0.0/24"))
		s.AddrPools = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
		s.Node = &api.Node{Ranges: []api.Range{{Prefix: netip.MustParsePrefix("10.2.0.0/16"), Use: api.RangeLink}}}
		if err := addLocalRoutes(netkit.IPv4, Compile(s).held()); err != nil {
			return err
		}
		routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
		if err != nil {
			return err
		}
		var seen []string
		for _, r := range routes {
			if r.Dst != nil && r.Scope == netlink.SCOPE_LINK {
				seen = append(seen, r.Dst.String())
			}
		}
		if !slices.Equal(seen, []string{"10.1.0.0/24"}) {
			t.Errorf("an engine sees %v among %v", seen, routes)
		}
		return addLocalRoutes(netkit.IPv4, nil)
	})
}
