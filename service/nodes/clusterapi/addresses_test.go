package clusterapi_test

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// giveAddresses sets the cluster's floating IPs.
func giveAddresses(t *testing.T, w *controltest.World, text string) error {
	t.Helper()
	cl := w.View().Cluster()
	spec := cl.Spec
	spec.Labels = map[string]string{api.AddressesLabel: text}
	return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
}

func TestAddresses(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	first, _ := w.View().Nodes.Get("node1")
	node := func(id, name, addr string, change func(*api.Node)) {
		n := api.Clone(first)
		n.ID, n.Description.Hostname, n.Role = id, name, swarm.NodeRoleWorker
		n.HostAddrs = []api.HostAddr{{Interface: "eth0", Addr: netip.MustParsePrefix(addr)}}
		change(n)
		w.Put(n)
	}
	none := func(*api.Node) {}
	node("node2", "n2", "192.0.2.2/24", func(n *api.Node) { n.Spec.Labels = map[string]string{"edge": "true"} })
	node("node3", "n3", "192.0.2.3/24", none)
	w.Put(&api.Network{Meta: api.Meta{ID: "net"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.7.0.0/24")}}})

	for text, refusal := range map[string]struct {
		is   func(error) bool
		says string
	}{
		"192.0.2.0/24":                           {errdefs.IsInvalidArgument, "label shoal.addresses (--address): 192.0.2.0/24 is the network address of its subnet"},
		"192.0.2.3/24":                           {errdefs.IsAlreadyExists, "--address 192.0.2.3/24: the IP address is already configured on node n3, on interface eth0"},
		"10.7.0.9/24":                            {errdefs.IsAlreadyExists, "--address 10.7.0.9/24: the IP address is in the subnet 10.7.0.0/24 of network "},
		"198.51.100.9/24":                        {errdefs.IsFailedPrecondition, "no node has an interface in 198.51.100.0/24: n1 reports no IP addresses (the node has just joined, or does not have CAP_NET_ADMIN or CAP_NET_RAW), n2 is in 192.0.2.0/24, n3 is in 192.0.2.0/24"},
		"2001:db8::9/64":                         {errdefs.IsFailedPrecondition, "n2 has no address of this IP version"},
		"192.0.2.9/24,constraint=node.labels.x":  {errdefs.IsInvalidArgument, `--address 192.0.2.9/24: constraint "node.labels.x" is not of the form field==value`},
		"192.0.2.9/24,constraint=node.id==node1": {errdefs.IsFailedPrecondition, "no node has an interface in 192.0.2.0/24: n1 "},
		"192.0.2.9/24,constraint=node.id==node9": {errdefs.IsFailedPrecondition, "no node satisfies the constraint node.id==node9"},
	} {
		t.Run(text, func(t *testing.T) { controltest.WantError(t, giveAddresses(t, w, text), refusal.is, refusal.says) })
	}

	const allowed = "192.0.2.9/24,constraint=node.labels.edge==true"
	if err := giveAddresses(t, w, allowed); err != nil {
		t.Fatal(err)
	}

	shows := func(why string, want api.AddressStatus) {
		t.Helper()
		want.Address, want.Constraints = "192.0.2.9/24", []string{"node.labels.edge==true"}
		if got := clusterapi.Addresses(w.Control); len(got) != 1 || !reflect.DeepEqual(got[0], want) {
			t.Errorf("%s: %+v, want %+v", why, got, want)
		}
	}
	shows("not assigned", api.AddressStatus{Problem: "no node can hold the floating IP: those that could are down"})
	cl := api.Clone(w.View().Cluster())
	cl.AddressHolders = []api.AddressHolder{{Addr: netip.MustParsePrefix("192.0.2.9/24"), NodeID: "node2"}}
	w.Put(cl)
	shows("just assigned", api.AddressStatus{NodeID: "node2", Node: "n2"})
	held := func(problem string) func(*api.Node) {
		return func(n *api.Node) {
			n.Spec.Labels = map[string]string{"edge": "true"}
			n.HeldAddrs = []api.HeldAddr{{Addr: netip.MustParseAddr("192.0.2.9"), Problem: problem}}
		}
	}
	node("node2", "n2", "192.0.2.2/24", held("another machine has it"))
	shows("taken", api.AddressStatus{NodeID: "node2", Node: "n2", Problem: "another machine has it"})
	node("node2", "n2", "192.0.2.2/24", held(""))
	shows("held", api.AddressStatus{NodeID: "node2", Node: "n2", Held: true})

	// A floating IP that was accepted earlier does not block changes to other cluster settings, even if it
	// now conflicts with a network.
	w.Put(&api.Network{Meta: api.Meta{ID: "late"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("192.0.2.0/28")}}})
	if err := giveAddresses(t, w, allowed); err != nil {
		t.Error(err)
	}
}
