//nolint:staticcheck // SA1019: clients below 1.44 name a service's networks beside the template
package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// TestPredefinedNetworks checks that a service can use the Docker Engine's predefined networks, such as host
// and bridge, by name or ID. The exception is a spec with settings that no engine supports on such a network.
func TestPredefinedNetworks(t *testing.T) {
	w := controltest.New(t)
	if _, err := networkapi.Create(t.Context(), w.Control, network.CreateRequest{Name: "front", CreateOptions: network.CreateOptions{Driver: "overlay"}}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"host": api.HostNetwork, "bridge": api.BridgeNetwork, api.HostNetwork: api.HostNetwork} {
		s := w.Create(controltest.Spec("on-"+name, controltest.OnNetworks(name)))
		if got := s.Spec.TaskTemplate.Networks[0].Target; got != want {
			t.Errorf("%s became %s, want %s", name, got, want)
		}
		if err := w.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Put(&api.Task{Meta: api.Meta{ID: "task-" + name}, ServiceID: s.ID, Revision: s.Revision})
		}); err != nil {
			t.Fatal(err)
		}
		task, err := serviceapi.Task(w.Control, "task-"+name)
		if err != nil {
			t.Fatal(err)
		}
		if at := task.NetworksAttachments; len(at) != 1 || at[0].Network.ID != want || at[0].Network.Spec.Labels["com.docker.swarm.predefined"] != "true" {
			t.Errorf("a task on %s is on %+v", name, at)
		}
	}
	w.Create(controltest.Spec("both", controltest.OnNetworks("bridge", "front")))
	for want, change := range map[string]func(*swarm.ServiceSpec){
		"network host cannot be combined":      controltest.OnNetworks("host", "front"),
		"network host is given more than once": controltest.OnNetworks("host", api.HostNetwork),
		"ports cannot be published with network h": func(s *swarm.ServiceSpec) {
			controltest.OnNetworks("host")(s)
			controltest.Publish(controltest.Host(80, 80))(s)
		},
		"network bridge has no DNS service discovery: alias www": func(s *swarm.ServiceSpec) {
			controltest.OnNetworks("bridge")(s)
			s.TaskTemplate.Networks[0].Aliases = []string{"www"}
		},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("refused", change), "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
	}
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("refused", controltest.OnNetworks("none")), "")
	controltest.WantError(t, err, errdefs.IsNotFound, "network none not found")
}

// TestNetworksWhereTheClientPutThem checks that networks which a client lists outside the task template are
// returned in the same place, and that the client can change them either there or in the task template.
func TestNetworksWhereTheClientPutThem(t *testing.T) {
	w := controltest.New(t)
	a, b := w.CreateNetwork(controltest.Overlay("a")).ID, w.CreateNetwork(controltest.Overlay("b")).ID
	attach := func(ids ...string) (out []swarm.NetworkAttachmentConfig) {
		for _, id := range ids {
			out = append(out, swarm.NetworkAttachmentConfig{Target: id})
		}
		return out
	}
	id := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Networks = attach("a") })).ID
	for _, step := range []struct {
		name     string
		change   func(*swarm.ServiceSpec)
		want     []swarm.NetworkAttachmentConfig
		template bool // If set, the networks are expected only in the task template.
	}{
		{"created", func(*swarm.ServiceSpec) {}, attach(a), false},
		{"beside the template", func(s *swarm.ServiceSpec) { s.Networks = attach(a, b) }, attach(a, b), false},
		{"in the template", func(s *swarm.ServiceSpec) { s.TaskTemplate.Networks = attach(b) }, attach(b), false},
		{"there alone", func(s *swarm.ServiceSpec) { s.Networks, s.TaskTemplate.Networks = nil, attach(a) }, attach(a), true},
	} {
		shown, err := serviceapi.Get(w.Control, id, false)
		if err != nil {
			t.Fatal(err)
		}
		step.change(&shown.Spec)
		if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: shown.Version.Index, Spec: shown.Spec}); err != nil {
			t.Fatal(err)
		}
		if shown, err = serviceapi.Get(w.Control, id, false); err != nil {
			t.Fatal(err)
		}
		top := step.want
		if step.template {
			top = nil
		}
		if !specs.Same(shown.Spec.TaskTemplate.Networks, step.want) || !specs.Same(shown.Spec.Networks, top) {
			t.Errorf("%s: %v in the template, %v beside it", step.name, shown.Spec.TaskTemplate.Networks, shown.Spec.Networks)
		}
	}
}
