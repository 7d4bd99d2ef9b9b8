package networkapi_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestNetworkSubnets(t *testing.T) {
	w := controltest.New(t)
	first := w.CreateNetwork(controltest.Overlay("a"))
	if s := first.Subnets[0]; s.Prefix.String() != "10.56.1.0/24" || s.Gateway.String() != "10.56.1.1" || first.VNI != 4097 {
		t.Errorf("%+v", first)
	}
	chosen := w.CreateNetwork(controltest.Overlay("b", controltest.InSubnet(network.IPAMConfig{
		Subnet: "10.56.2.0/24", IPRange: "10.56.2.128/25", Gateway: "10.56.2.254", AuxAddress: map[string]string{"router": "10.56.2.200"},
	}, network.IPAMConfig{Subnet: "192.168.7.0/24"})))
	if s := chosen.Subnets; len(s) != 2 || s[0].Range.String() != "10.56.2.128/25" || s[0].Gateway.String() != "10.56.2.254" ||
		s[0].Aux["router"].String() != "10.56.2.200" || s[1].Gateway.String() != "192.168.7.1" {
		t.Errorf("%+v", s)
	}
	if s := w.CreateNetwork(controltest.Overlay("c")).Subnets[0]; s.Prefix.String() != "10.56.3.0/24" {
		t.Errorf("cut beside what a user chose: %s", s.Prefix)
	}
	if err := networkapi.Remove(t.Context(), w.Control, "a"); err != nil {
		t.Fatal(err)
	}
	if s := w.CreateNetwork(controltest.Overlay("d")).Subnets[0]; s.Prefix.String() != "10.56.4.0/24" {
		t.Errorf("the subnet of a removed network must rest: %s", s.Prefix)
	}
	if c := w.View().Cluster(); c.Since == 0 {
		t.Error("a network put updates of the cluster out of sequence")
	}
}

// TestNetworksComeAndGo: 10,000 networks can be created and removed without leaving
// anything behind.
func TestNetworksComeAndGo(t *testing.T) {
	w := controltest.New(t)
	rounds := 10_000
	if testing.Short() {
		rounds = 500
	}
	for i := range rounds {
		n := w.CreateNetwork(controltest.Overlay("n"))
		if err := networkapi.Remove(t.Context(), w.Control, n.ID); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
	}
	if n := w.View().Networks.Len(); n != 1 {
		t.Errorf("%d networks are left", n)
	}
	if taken := orchestrator.TakenSubnets(w.View()); len(taken) != 1 {
		t.Errorf("%v are taken", taken)
	}
}

func TestPoolsRunOut(t *testing.T) {
	w := controltest.New(t)
	c := api.Clone(w.View().Cluster())
	c.DefaultAddrPool, c.SubnetSize = []string{"10.9.0.0/23"}, 24
	w.Put(c)
	w.CreateNetwork(controltest.Overlay("a"))
	w.CreateNetwork(controltest.Overlay("b"))
	_, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("c"))
	if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "10.9.0.0/23") || !strings.Contains(err.Error(), "no free subnet of size 24") {
		t.Errorf("%v", err)
	}
}

// TestRemovedNetworkKeepsItsSubnet covers a network that is removed before its last task has stopped. The
// network's IP addresses must not be reused until that task has stopped.
func TestRemovedNetworkKeepsItsSubnet(t *testing.T) {
	w := controltest.New(t)
	n := w.CreateNetwork(controltest.Overlay("a"))
	stopping := &api.Task{
		Meta: api.Meta{ID: "t1"}, ServiceID: "gone", NodeID: "node1", DesiredState: swarm.TaskStateRemove,
		Networks: []api.Attachment{{NetworkID: n.ID, Addr: netip.MustParsePrefix("10.56.1.5/24")}},
	}
	stopping.Status.State = swarm.TaskStateRunning
	w.Put(stopping)
	if err := networkapi.Remove(t.Context(), w.Control, "a"); err != nil {
		t.Fatal(err)
	}
	if _, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("b", controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.0.0/16"}))); err == nil {
		t.Error("two networks in one subnet")
	}
	_, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("b", controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.1.0/25"})))
	if !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "a removed network, on which a task is still stopping") {
		t.Errorf("%v", err)
	}
	stopping = api.Clone(stopping)
	stopping.Status.State = swarm.TaskStateShutdown
	w.Put(stopping)
	w.CreateNetwork(controltest.Overlay("b", controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.1.0/25"})))
}

func TestRefusedNetworks(t *testing.T) {
	w := controltest.New(t)
	w.CreateNetwork(controltest.Overlay("there"))
	yes, no := true, false
	for says, req := range map[string]network.CreateRequest{
		"network with name there already exists":                     controltest.Overlay("there"),
		"none is a pre-defined network":                              controltest.Overlay("none"),
		"network name cannot be empty":                               controltest.Overlay(""),
		`name must be valid as a DNS name component: "a b" is not`:   controltest.Overlay("a b"),
		"name must be 63 characters or fewer":                        controltest.Overlay(strings.Repeat("a", 64)),
		"configuration only":                                         controltest.Overlay("x", func(r *network.CreateRequest) { r.ConfigOnly = true }),
		"configuration of another network":                           controltest.Overlay("x", func(r *network.CreateRequest) { r.ConfigFrom = &network.ConfigReference{Network: "y"} }),
		"IPv4 cannot be disabled":                                    controltest.Overlay("x", func(r *network.CreateRequest) { r.EnableIPv4 = &no }),
		"IPv6: node n1 cannot give containers IPv6 addresses":        controltest.Overlay("x", func(r *network.CreateRequest) { r.EnableIPv6 = &yes }),
		"ingress network (ingress1) is already":                      controltest.Overlay("x", func(r *network.CreateRequest) { r.Ingress = true }),
		"ingress network cannot be attachable":                       controltest.Overlay("x", func(r *network.CreateRequest) { r.Ingress, r.Attachable = true, true }),
		"IPAM driver foo":                                            controltest.Overlay("x", func(r *network.CreateRequest) { r.IPAM = &network.IPAM{Driver: "foo"} }),
		"IPAM option bar is":                                         controltest.Overlay("x", func(r *network.CreateRequest) { r.IPAM = &network.IPAM{Options: map[string]string{"bar": "1"}} }),
		"option com.docker.network.driver.mtu: \"9\"":                controltest.Overlay("x", func(r *network.CreateRequest) { r.Options = map[string]string{networkapi.OptionMTU: "9"} }),
		"invalid subnet 10.5.0.1/24":                                 controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.1/24"})),
		"invalid gateway 10.6.0.1":                                   controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.0/24", Gateway: "10.6.0.1"})),
		"invalid ip-range 10.6.0.0/25":                               controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.0/24", IPRange: "10.6.0.0/25"})),
		"subnet fd00::/64 is an IPv6 subnet, but IPv6 is turned off": controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00::/64"}), func(r *network.CreateRequest) { r.EnableIPv6 = &no }),
		"subnet fd00::/112 is too small":                             controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00::/112"})),
		"subnet fe80::/64: fe80::/10 is link-local":                  controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "fe80::/64"})),
		"127.0.0.0/8 is the loopback range of each host":             controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "127.0.0.0/24"})),
		`0.0.0.0/8 is reserved for "this host"`:                      controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "0.0.0.0/8"})),
		"169.254.0.0/16 is link-local":                               controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "169.254.1.0/24"})),
		"subnet 224.0.0.0/24: 224.0.0.0/4 is for multicast":          controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "224.0.0.0/24"})),
		"gateway 10.5.0.0 is the network address":                    controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.0/24", Gateway: "10.5.0.0"})),
		"subnet 10.5.0.0/31 is too small":                            controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.0/31"})),
		"subnets 10.5.0.0/16 and 10.5.1.0/24 overlap":                controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.5.0.0/16"}, network.IPAMConfig{Subnet: "10.5.1.0/24"})),
		"subnet 10.56.1.0/26 overlaps 10.56.1.0/24 of network there": controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.1.0/26"})),
	} {
		if _, err := networkapi.Create(t.Context(), w.Control, req); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v", says, err)
		}
	}
}

func TestNetworkInUse(t *testing.T) {
	w := controltest.New(t)
	n := w.CreateNetwork(controltest.Overlay("net"))
	on := func(s *swarm.ServiceSpec) { s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "net"}} }
	s := w.Create(controltest.Spec("web", on, controltest.Publish(controltest.Ingress(80, 8080))))
	for ref, says := range map[string]string{
		"net": "network net is in use by service web", "ingress": "ingress network cannot be removed because service web depends on it",
	} {
		if err := networkapi.Remove(t.Context(), w.Control, ref); !errdefs.IsFailedPrecondition(err) || err.Error() != says {
			t.Errorf("%s: %v", ref, err)
		}
	}
	if list, err := networkapi.List(w.Control, filters.NewArgs(filters.Arg("dangling", "true"))); err != nil || len(list) != 0 {
		t.Errorf("%v, %v", list, err)
	}
	if out, err := networkapi.Prune(t.Context(), w.Control, filters.NewArgs()); err != nil || len(out) != 0 {
		t.Errorf("pruned %v, %v", out, err)
	}
	if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
		t.Fatal(err)
	}
	if out, err := networkapi.Prune(t.Context(), w.Control, filters.NewArgs()); err != nil || len(out) != 1 || out[0] != n.Spec.Name {
		t.Errorf("pruned %v, %v", out, err)
	}
	if err := networkapi.Remove(t.Context(), w.Control, "ingress"); err != nil {
		t.Error(err)
	}
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))), ""); err == nil || !strings.Contains(err.Error(), "no ingress network is present") {
		t.Errorf("published without an ingress network: %v", err)
	}
	w.CreateNetwork(controltest.Overlay("mine", func(r *network.CreateRequest) { r.Ingress = true }))
	w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
}

func TestEncrypted(t *testing.T) {
	for value, want := range map[string]bool{"": true, "true": true, "1": true, "yes": true, "false": false, "0": false} {
		n := &api.Network{}
		n.Spec.DriverConfiguration = &swarm.Driver{Options: map[string]string{api.OptionEncrypted: value}}
		if n.Encrypted() != want {
			t.Errorf("%q: %t", value, n.Encrypted())
		}
	}
	if (&api.Network{}).Encrypted() {
		t.Error("nobody asked for it")
	}
}

func TestEncryptedIsSaid(t *testing.T) {
	w := controltest.New(t)
	n := w.CreateNetwork(controltest.Overlay("closed", func(r *network.CreateRequest) { r.Options = map[string]string{api.OptionEncrypted: ""} }))
	if _, told := networkapi.Resource(n).Options[api.OptionEncrypted]; !n.Encrypted() || !told {
		t.Errorf("%+v", n.Spec)
	}
}

// TestGuestOfAnEncryptedNetwork checks that a standalone container cannot attach to an encrypted network if
// its node does not support encryption.
func TestGuestOfAnEncryptedNetwork(t *testing.T) {
	w := controltest.New(t)
	n := w.CreateNetwork(controltest.Overlay("closed", func(r *network.CreateRequest) {
		r.Attachable, r.Options = true, map[string]string{api.OptionEncrypted: ""}
	}))
	var node *api.Node
	for o := range w.View().Nodes.All() {
		node = o
	}
	w.Put(func() api.Object { c := api.Clone(node); c.WireGuard = api.WireGuard{Error: "no IPv6"}; return c }())
	if _, err := networkapi.Attach(t.Context(), w.Control, node.ID, n.ID, netip.Addr{}); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "no IPv6") {
		t.Errorf("got %v", err)
	}
}

// TestGuestWithoutNetworks checks that a standalone container cannot attach to a cluster network if its node
// cannot provide cluster networking.
func TestGuestWithoutNetworks(t *testing.T) {
	w := controltest.New(t)
	n := w.CreateNetwork(controltest.Overlay("open", func(r *network.CreateRequest) { r.Attachable = true }))
	for node := range w.View().Nodes.All() {
		w.Put(func() api.Object { c := api.Clone(node); c.Networkless = "no CAP_NET_ADMIN"; return c }())
		if _, err := networkapi.Attach(t.Context(), w.Control, node.ID, n.ID, netip.Addr{}); !errdefs.IsFailedPrecondition(err) ||
			!strings.Contains(err.Error(), "cannot attach containers to network open: no CAP_NET_ADMIN") {
			t.Errorf("got %v", err)
		}
	}
}

// TestSubnetOfAHost checks that a subnet that contains a node's IP address is rejected, because the network's
// rules would disconnect that node.
func TestSubnetOfAHost(t *testing.T) {
	w := controltest.New(t)
	for node := range w.View().Nodes.All() {
		w.Put(func() api.Object {
			c := api.Clone(node)
			c.Addr, c.DataPath, c.Description.Hostname = "10.77.0.5:2377", "10.78.0.5", "h1"
			return c
		}())
	}
	for subnet, host := range map[string]string{"10.77.0.0/24": "10.77.0.5", "10.78.0.0/24": "10.78.0.5"} {
		_, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: subnet})))
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "subnet "+subnet+" contains the IP address of node h1 ("+host+")") {
			t.Errorf("%s: %v", subnet, err)
		}
	}
	w.CreateNetwork(controltest.Overlay("x", controltest.InSubnet(network.IPAMConfig{Subnet: "10.79.0.0/24"})))
}

func TestRotateKeys(t *testing.T) {
	w := controltest.New(t)
	before := w.View().Cluster()
	if err := clusterapi.RotateKeys(t.Context(), w.Control); err != nil {
		t.Fatal(err)
	}
	after := w.View().Cluster()
	if !after.WireGuardFrom.After(before.WireGuardFrom) || after.Since == 0 {
		t.Errorf("asked for at %s, an update of before is good: %t", after.WireGuardFrom, after.Since != 0)
	}
}
