package networkapi_test

import (
	"net/netip"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

func worldWithIPv6(t *testing.T) *controltest.World {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Features = append(api.Features(), api.FeatureIPv6)
	w.Put(n)
	return w
}

func setDefault(t *testing.T, w *controltest.World, enabled bool) {
	t.Helper()
	if _, err := networkapi.SetDefaultIPv6(t.Context(), w.Control, api.DefaultIPv6{Enabled: enabled}); err != nil {
		t.Fatal(err)
	}
}

func stored(w *controltest.World, id string) *api.Network {
	n, _ := w.View().Networks.Get(id)
	return n
}

func withIPv6(r *network.CreateRequest) { r.EnableIPv6 = new(true) }

// TestDefaultIPv6Off turns off IPv6 as the default for new networks, and checks the state that a leader of
// release 0.3.0 would read. Such a leader enables IPv6 on new networks if the cluster has an IPv6Pool, and
// sets IPv6Pool if any network has Spec.IPv6Enabled.
func TestDefaultIPv6Off(t *testing.T) {
	w := worldWithIPv6(t)
	setDefault(t, w, true)
	before := w.CreateNetwork(controltest.Overlay("before"))
	setDefault(t, w, false)
	asked := w.CreateNetwork(controltest.Overlay("asked", withIPv6))
	if plain := w.CreateNetwork(controltest.Overlay("plain")); plain.IPv6.IsValid() {
		t.Error("a new network has IPv6")
	}
	check := func(when string) {
		t.Helper()
		if cl := w.View().Cluster(); cl.IPv6Pool.IsValid() || cl.OptionalIPv6Pool != before.IPv6 {
			t.Errorf("%s: pools %s and %s", when, cl.IPv6Pool, cl.OptionalIPv6Pool)
		}
		for _, id := range []string{before.ID, asked.ID} {
			n := stored(w, id)
			if !n.IPv6.IsValid() || n.IPv6 != before.IPv6 || n.Spec.IPv6Enabled || !networkapi.DockerNetwork(n).Spec.IPv6Enabled {
				t.Errorf("%s: %+v", when, n)
			}
		}
	}
	check("after the command")

	// Simulate the older leader, which drops the field that it does not know, and turns the IPv6 default on
	// when a network asks for IPv6.
	cl := api.Clone(w.View().Cluster())
	cl.IPv6Pool, cl.OptionalIPv6Pool = before.IPv6, netip.Prefix{}
	w.Put(cl)
	marked := api.Clone(stored(w, asked.ID))
	marked.Spec.IPv6Enabled = true
	w.Put(marked)
	w.Migrate()
	check("after an earlier leader")
}

func TestDefaultIPv6NeedsAllNodes(t *testing.T) {
	_, err := networkapi.SetDefaultIPv6(t.Context(), controltest.New(t).Control, api.DefaultIPv6{Enabled: true})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "node n1")
}

// TestDisableIPv6 checks that after IPv6 is disabled on a network, running tasks keep their IPv6 addresses,
// new tasks get none, and the IPv6 prefix is released afterwards.
func TestDisableIPv6(t *testing.T) {
	w := worldWithIPv6(t)
	setDefault(t, w, true)
	n := w.CreateNetwork(controltest.Overlay("own", controltest.InSubnet(network.IPAMConfig{Subnet: "fd00:1::/64"})))
	at := api.Attachment{NetworkID: n.ID, Addr: netip.PrefixFrom(n.Subnets[0].Gateway.Next(), 24), Dual: true}
	task := &api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: "s1", NodeID: "node1", Networks: []api.Attachment{at}}
	task.Status.State = swarm.TaskStateRunning
	w.Put(task)
	node, _ := w.View().Nodes.Get("node1")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(networkapi.DisableIPv6(t.Context(), w.Control, "own"))
	must(networkapi.ReleaseFormerIPv6(t.Context(), w.Control))
	if now := stored(w, n.ID); now.Dual(node) || at.IPv6(now) != at.IPv6(n) || now.Spec.IPv6Enabled {
		t.Errorf("with a running task: %+v", now)
	}
	if got := inspect(t, w, n.ID); got.EnableIPv6 || len(got.IPAM.Config) != 1 {
		t.Errorf("inspect shows %+v", got)
	}

	must(networkapi.EnableIPv6(t.Context(), w.Control, "own"))
	if got := inspect(t, w, n.ID); len(got.IPAM.Config) != 2 || got.IPAM.Config[1].Subnet != "fd00:1::/64" {
		t.Errorf("turned on again: %+v", got.IPAM.Config)
	}

	must(networkapi.DisableIPv6(t.Context(), w.Control, "own"))
	task, _ = w.View().Tasks.Get("t1")
	task = api.Clone(task)
	task.Status.State = swarm.TaskStateShutdown
	w.Put(task)
	must(networkapi.ReleaseFormerIPv6(t.Context(), w.Control))
	if now := stored(w, n.ID); now.RoutedIPv6().IsValid() {
		t.Errorf("without tasks: %+v", now)
	}
}
