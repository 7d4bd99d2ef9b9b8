package clusterapi_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// putWorker stores a READY worker in the subnet 192.168.1.0/24, whose gateway has the given MAC address.
func putWorker(w *controltest.World, name, router string, features ...api.Feature) {
	n := &api.Node{Meta: api.Meta{ID: name}, Role: swarm.NodeRoleWorker, Features: append(api.Features(), features...)}
	n.Description.Hostname, n.Status.State = name, swarm.NodeStateReady
	n.HostAddrs = []api.HostAddr{{
		Interface: "eth0", Addr: netip.MustParsePrefix("192.168.1.11/24"), Gateway: netip.MustParseAddr("192.168.1.1"), GatewayMAC: router,
	}}
	w.Put(n)
}

func TestRoutedAddress(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	putWorker(w, "plain", "")
	for _, text := range []string{"203.0.113.10", "203.0.113.10/32", "203.0.113.10/24"} {
		controltest.WantError(t, giveAddresses(t, w, text), errdefs.IsFailedPrecondition, "start the daemons with --address-command")
	}
	putWorker(w, "cloud", "", api.FeatureAddressCommand)
	if err := giveAddresses(t, w, "203.0.113.10/32;203.0.113.11/24"); err != nil {
		t.Fatal(err)
	}
}

func TestAddressAtTwoSites(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	putWorker(w, "home", "02:00:00:00:00:01")
	putWorker(w, "shop", "02:00:00:00:00:02")
	controltest.WantError(t, giveAddresses(t, w, "192.168.1.100/24"), errdefs.IsFailedPrecondition,
		"nodes home and shop are both in 192.168.1.0/24, but behind different routers. Choose the site with a constraint")
	if err := giveAddresses(t, w, "192.168.1.100/24,constraint=node.hostname==home;192.168.1.101/24,site=any"); err != nil {
		t.Fatal(err)
	}

	cl := api.Clone(w.View().Cluster())
	cl.AddressHolders = []api.AddressHolder{{Addr: netip.MustParsePrefix("192.168.1.100/24"), NodeID: "home", Site: "02:00:00:00:00:01"}}
	w.Put(cl)
	if err := giveAddresses(t, w, "192.168.1.100/24"); err != nil {
		t.Fatalf("an address that is at a site needs no constraint: %v", err)
	}
	if got := clusterapi.Addresses(w.Control); len(got) != 1 || !slices.Equal(got[0].OtherSite, []string{"shop"}) {
		t.Errorf("status %+v, want shop at another site", got)
	}
}
