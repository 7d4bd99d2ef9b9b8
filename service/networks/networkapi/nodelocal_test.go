package networkapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestNodeLocalNetworks checks that swarm-scoped networks that use a driver of the Docker engine, such as
// macvlan, are stored as requested and get no IP addresses from the cluster.
func TestNodeLocalNetworks(t *testing.T) {
	w := controltest.New(t)
	request := func(driver string, changes ...func(*network.CreateRequest)) network.CreateRequest {
		return controltest.Overlay("lan", append([]func(*network.CreateRequest){func(r *network.CreateRequest) { r.Driver, r.Scope = driver, networkapi.ScopeSwarm }}, changes...)...)
	}
	from := func(r *network.CreateRequest) {
		r.ConfigFrom = &network.ConfigReference{Network: "lan-config"}
		// the Docker client sends this value when no IPAM flags are given
		r.IPAM = &network.IPAM{Driver: "default", Config: []network.IPAMConfig{}}
	}
	n := w.CreateNetwork(request("macvlan", from))
	if !n.NodeLocal() || len(n.Subnets) != 0 || n.VNI != 0 {
		t.Errorf("%+v", n)
	}
	if got := networkapi.Resource(n); got.Driver != "macvlan" || got.Scope != "swarm" || got.ConfigFrom.Network != "lan-config" || len(got.Options) != 0 {
		t.Errorf("shown as %+v", got)
	}
	if list, err := networkapi.List(w.Control, filters.NewArgs(filters.Arg("driver", "macvlan"))); err != nil || len(list) != 1 {
		t.Errorf("by driver: %v, %v", list, err)
	}

	s := w.Create(controltest.Spec("cam", controltest.OnNetworks("lan")))
	if got := s.Spec.TaskTemplate.Networks[0].Target; got != n.ID {
		t.Errorf("the service is on %s, want %s", got, n.ID)
	}
	if err := w.Update(t.Context(), func(tx *store.Tx) error {
		return tx.Put(&api.Task{Meta: api.Meta{ID: "task"}, ServiceID: s.ID, Revision: s.Revision})
	}); err != nil {
		t.Fatal(err)
	}
	if task, err := serviceapi.Task(w.Control, "task"); err != nil || len(task.NetworksAttachments) != 1 || task.NetworksAttachments[0].Network.DriverState.Name != "macvlan" {
		t.Errorf("its task is on %+v, %v", task.NetworksAttachments, err)
	}
	if err := networkapi.Remove(t.Context(), w.Control, "lan"); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("removed while a service uses it: %v", err)
	}

	taken := w.CreateNetwork(controltest.Overlay("taken")).Subnets[0].Prefix.String()
	for want, req := range map[string]network.CreateRequest{
		"driver host are not supported":            request("host"),
		"the ingress network needs driver overlay": request("bridge", func(r *network.CreateRequest) { r.Ingress = true }),
		"create it there, without --scope":         request("macvlan", func(r *network.CreateRequest) { r.ConfigOnly = true }),
		"depends on a configuration network":       request("macvlan", from, func(r *network.CreateRequest) { r.Options = map[string]string{"parent": "eth0"} }),
		"subnet " + taken + " overlaps":            request("bridge", controltest.InSubnet(network.IPAMConfig{Subnet: taken})),
		"auxiliary address r=192.168.7.9":          request("bridge", controltest.InSubnet(network.IPAMConfig{Subnet: "192.168.7.0/24", AuxAddress: map[string]string{"r": "192.168.7.9"}})),
		"invalid subnet":                           request("bridge", controltest.InSubnet(network.IPAMConfig{Subnet: "192.168.7.0"})),
	} {
		req.Name = "other"
		_, err := networkapi.Create(t.Context(), w.Control, req)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in: %v", want, err)
		}
	}

	w.CreateNetwork(controltest.Overlay("own", func(r *network.CreateRequest) { r.Driver, r.Scope = "bridge", networkapi.ScopeSwarm }, controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.2.0/24"})))
	if _, err := networkapi.Create(t.Context(), w.Control, controltest.Overlay("other", controltest.InSubnet(network.IPAMConfig{Subnet: "10.56.2.0/25"}))); !errdefs.IsPermissionDenied(err) {
		t.Errorf("an overlay network in the subnet of a node-local one: %v", err)
	}
	if next := w.CreateNetwork(controltest.Overlay("next")).Subnets[0].Prefix.String(); next == "10.56.2.0/24" {
		t.Error("an overlay network was assigned the subnet of a node-local one")
	}

	shared := request("macvlan", controltest.InSubnet(network.IPAMConfig{Subnet: "192.168.7.0/24"}))
	if networkapi.NodeLocalWarning(shared) == "" {
		t.Error("nothing warns that two nodes assign the same addresses")
	}
	if got := networkapi.NodeLocalWarning(request("macvlan", from)); got != "" {
		t.Errorf("each node has its own configuration, and yet: %s", got)
	}
}
