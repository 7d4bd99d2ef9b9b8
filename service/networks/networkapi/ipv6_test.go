package networkapi_test

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// TestIPv6Networks creates networks in a cluster that predates IPv6 support for networks, and then creates
// networks that get their addresses from the cluster's IPv6 pool.
func TestIPv6Networks(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.Store.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Features = append(api.Features(), api.FeatureIPv6)
	w.Put(n)
	yes, no := true, false
	if id := w.CreateNetwork(controltest.Overlay("old")).ID; inspect(t, w, id).EnableIPv6 {
		t.Error("a network got IPv6 that nobody asked for")
	}
	first := inspect(t, w, w.CreateNetwork(controltest.Overlay("first", func(r *network.CreateRequest) { r.EnableIPv6 = &yes })).ID)
	if !first.EnableIPv6 || len(first.IPAM.Config) != 2 {
		t.Fatalf("%+v", first)
	}
	v4, v6 := netip.MustParsePrefix(first.IPAM.Config[0].Subnet), netip.MustParsePrefix(first.IPAM.Config[1].Subnet)
	if b := v6.Addr().As16(); b[0] != 0xfd || netip.AddrFrom4([4]byte(b[12:])) != v4.Addr() || v6.Bits() != 96+v4.Bits() {
		t.Errorf("%s has %s", v4, v6)
	}
	if got := first.IPAM.Config[1].Gateway; got != v6.Addr().Next().String() {
		t.Errorf("%s has gateway %q", v6, got)
	}
	if s, err := networkapi.StatusOf(w.Control, first.ID); err != nil || s.IPAM.Subnets[v6.String()] != s.IPAM.Subnets[v4.String()] {
		t.Errorf("status %+v, %v", s, err)
	}
	if inspect(t, w, w.CreateNetwork(controltest.Overlay("plain")).ID).EnableIPv6 {
		t.Error("a network that asked for IPv6 changed the default")
	}
	setDefault(t, w, true)
	if !inspect(t, w, w.CreateNetwork(controltest.Overlay("next")).ID).EnableIPv6 {
		t.Error("the next network has no IPv6")
	}
	if inspect(t, w, w.CreateNetwork(controltest.Overlay("without", func(r *network.CreateRequest) { r.EnableIPv6 = &no })).ID).EnableIPv6 {
		t.Error("--ipv6=false was ignored")
	}
	named := network.IPAMConfig{Subnet: "fd00:1::/64", IPRange: "fd00:1::/96", Gateway: "fd00:1::1"}
	own := inspect(t, w, w.CreateNetwork(controltest.Overlay("own", controltest.InSubnet(named))).ID)
	if len(own.IPAM.Config) != 2 || !reflect.DeepEqual(own.IPAM.Config[1], named) {
		t.Errorf("%+v", own.IPAM.Config)
	}
	for _, r := range []string{"fd00:2::/112", "fd00:2::1:0:0/96", "nonsense"} {
		_, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00:2::/64", IPRange: r})))
		if err == nil || !strings.Contains(err.Error(), "IP range "+r+" does not contain fd00:2::/96") {
			t.Errorf("%s: %v", r, err)
		}
	}
	if _, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00:1::/48"}))); err == nil || !strings.Contains(err.Error(), "subnet fd00:1::/48 overlaps fd00:1::/64 of network own") {
		t.Error(err)
	}
}

// TestRestoreIPv6 checks that IPv6 settings are restored after a leader that runs release 0.2.0 has
// rewritten all objects.
func TestRestoreIPv6(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.Store.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Features = append(api.Features(), api.FeatureIPv6)
	w.Put(n)
	setDefault(t, w, true)
	yes := true
	before := map[string]netip.Prefix{}
	for _, n := range []*api.Network{
		w.CreateNetwork(controltest.Overlay("pool", func(r *network.CreateRequest) { r.EnableIPv6 = &yes })),
		w.CreateNetwork(controltest.Overlay("own", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00:1::/64"}))),
	} {
		before[n.ID] = n.IPv6
		n = api.Clone(n)
		n.IPv6 = netip.Prefix{}
		w.Put(n)
	}
	cl := api.Clone(w.View().Cluster())
	cl.IPv6Pool = netip.Prefix{}
	w.Put(cl)
	w.Migrate()
	for id, want := range before {
		if n, _ := w.View().Networks.Get(id); n.IPv6 != want || !want.IsValid() {
			t.Errorf("%s has %s, had %s", n.Spec.Name, n.IPv6, want)
		}
	}

	// The older leader may have rewritten only the cluster object, whose IPv6 pool was chosen by a user.
	named := netip.MustParsePrefix("fd00:2::/96")
	pool, _ := w.View().Networks.One(store.ByName, "pool")
	pool = api.Clone(pool)
	pool.IPv6 = named
	w.Put(pool)
	cl = api.Clone(w.View().Cluster())
	cl.IPv6Pool = netip.Prefix{}
	w.Put(cl)
	w.Migrate()
	if w.View().Cluster().IPv6Pool != named {
		t.Errorf("the pool is %s, was %s", w.View().Cluster().IPv6Pool, named)
	}
}

// TestReservedIPv6 checks that networks cannot use reserved IPv6 addresses, such as the address of the
// containers' gateway.
func TestReservedIPv6(t *testing.T) {
	for subnet, want := range map[string]string{
		"fd53:686f:616c::/64": "reach their host", "fd53:686f::/32": "reach their host", "fe80::/64": "link-local", "fd53:686f:616d::/64": "",
	} {
		err := networkapi.CheckIPv6(netip.MustParsePrefix(subnet))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", subnet, err, want)
		}
	}
}

func inspect(t *testing.T, w *controltest.World, id string) network.Inspect {
	t.Helper()
	n, err := networkapi.Get(w.Control, id, false)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
