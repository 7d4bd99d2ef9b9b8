package serviceapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestHiddenIngress checks that API clients such as Traefik see the ingress network only on services that
// publish ports on it.
func TestHiddenIngress(t *testing.T) {
	w := controltest.New(t)
	for _, c := range []struct {
		name  string
		ports []swarm.PortConfig
		seen  int
	}{{"routed", nil, 1}, {"published", []swarm.PortConfig{controltest.Ingress(80, 8080)}, 2}} {
		s := api.Clone(w.Create(controltest.Spec(c.name, controltest.Routed, controltest.Publish(c.ports...))))
		s.Endpoint.VirtualIPs = []swarm.EndpointVirtualIP{{NetworkID: "ingress1", Addr: "10.0.0.5/24"}, {NetworkID: "front", Addr: "10.0.1.5/24"}}
		task := &api.Task{Meta: api.Meta{ID: c.name}, ServiceID: s.ID, Revision: s.Revision, Networks: []api.Attachment{{NetworkID: "ingress1"}, {NetworkID: "front"}}}
		w.Put(s, task)
		if got := serviceapi.DockerService(w.Control, w.View(), s).Endpoint.VirtualIPs; len(got) != c.seen || len(s.Endpoint.VirtualIPs) != 2 {
			t.Errorf("%s: clients see %v", c.name, got)
		}
		if got := serviceapi.DockerTask(w.View(), task).NetworksAttachments; len(got) != c.seen {
			t.Errorf("%s: clients see a task on %v", c.name, got)
		}
	}
}
