package serviceapi_test

import (
	"context"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

type disksOf map[string]api.NodeDiskUsage

func (d disksOf) NodeDisks(_ context.Context, ids []string) map[string]api.NodeDiskUsage {
	out := map[string]api.NodeDiskUsage{}
	for _, id := range ids {
		out[id] = d[id]
	}
	return out
}

func TestDisk(t *testing.T) {
	w := controltest.New(t)
	shop := w.Create(controltest.Spec("shop_web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"com.docker.stack.namespace": "shop"} })).ID
	other := w.Create(controltest.Spec("other")).ID
	w.Put(&api.Node{Meta: api.Meta{ID: "node2"}}, &api.Node{Meta: api.Meta{ID: "node3"}})
	on := func(services ...api.ServiceDisk) api.NodeDiskUsage {
		return api.NodeDiskUsage{Disk: &api.NodeDisk{Logs: 1, Services: services}}
	}
	w.Disks = disksOf{
		"node1": on(api.ServiceDisk{ID: shop, Containers: 1, Layers: 10, Images: 5}, api.ServiceDisk{ID: other, Containers: 1}, api.ServiceDisk{ID: "removed", Containers: 7}),
		"node2": on(api.ServiceDisk{ID: shop, Containers: 2, Layers: 20, Images: 5, Volumes: 3, Logs: 4}),
	}
	got, err := serviceapi.Disk(t.Context(), w.Control, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := api.ServiceDisk{ID: shop, Name: "shop_web", Containers: 3, Layers: 30, Images: 10, Volumes: 3, Logs: 4}
	if d := cmp.Diff([]api.ServiceDisk{{ID: other, Name: "other", Containers: 1}, all}, got.Services); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	for _, n := range got.Nodes {
		if known := n.ID == "node1" || n.ID == "node2"; known != (n.Disk != nil) || known == (n.Error != "") || known && n.Disk.Services != nil {
			t.Errorf("node %s: %+v", n.ID, n)
		}
	}
	got, err = serviceapi.Disk(t.Context(), w.Control, []string{"node2", "node2"})
	if err != nil || len(got.Nodes) != 1 || len(got.Services) != 1 || got.Services[0].Containers != 2 {
		t.Errorf("one node: %+v (%v)", got, err)
	}
	if _, err := serviceapi.Disk(t.Context(), w.Control, []string{"nosuch"}); !errdefs.IsNotFound(err) {
		t.Errorf("an unknown node: %v", err)
	}

	limited := w.WithToken(api.TokenRequest{Name: "viewer", Role: access.View, Stacks: []string{"shop"}})
	if got, err = serviceapi.Disk(t.Context(), limited, nil); err != nil || len(got.Services) != 1 || got.Services[0].ID != shop {
		t.Errorf("for a stack's token there are the services %+v (%v)", got.Services, err)
	}
}

// TestNeededImages checks that after a service update, the previous image still counts as needed, because a
// rollback would use it.
func TestNeededImages(t *testing.T) {
	w := controltest.New(t)
	id := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "web:v1" })).ID
	w.Change(id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "web:v2" })
	got := admission.NeededImages(w.Control, []api.LocalImage{{ID: "1", Tags: []string{"web:v1"}}, {ID: "2", Tags: []string{"web:v2"}}, {ID: "3", Tags: []string{"web:v3"}}})
	if !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("needed are %v", got)
	}
}

// TestIdleServicesNeedTheirImages checks that image garbage collection keeps the images of services without tasks.
func TestIdleServicesNeedTheirImages(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("asleep", controltest.Image("asleep:v1"), func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(0))}}
	}))
	w.Create(controltest.Spec("nightly", controltest.Image("nightly:v1"), func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		s.Labels = map[string]string{"shoal.schedule": "@daily"}
	}))
	got := admission.NeededImages(w.Control, []api.LocalImage{{ID: "1", Tags: []string{"asleep:v1"}}, {ID: "2", Tags: []string{"nightly:v1"}}})
	if !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the needed images are %v, want both", got)
	}
}
