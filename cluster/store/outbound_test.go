package store

import (
	"errors"
	"strconv"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// BenchmarkRegistryLimit uses a global service that publishes port 443 in host mode. Most registries use the
// same port.
func BenchmarkRegistryLimit(b *testing.B) {
	const nodes = 1000
	ports := []swarm.PortConfig{{Protocol: "tcp", PublishedPort: 443, PublishMode: swarm.PortConfigPublishModeHost}}
	s := New()
	err := s.Update(b.Context(), func(tx *Tx) error {
		proxy := &api.Service{Meta: api.Meta{ID: "proxy"}}
		proxy.Endpoint.Ports = ports
		err := errors.Join(tx.Put(proxy), tx.Put(&api.Revision{Meta: api.Meta{ID: "revision"}, ServiceID: "proxy"}))
		for i := range nodes {
			t := &api.Task{Meta: api.Meta{ID: "task" + strconv.Itoa(i)}, ServiceID: "proxy", Revision: "revision", NodeID: strconv.Itoa(i)}
			t.Status.State = swarm.TaskStateRunning
			t.Status.PortStatus.Ports = ports
			err = errors.Join(err, tx.Put(t))
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	for i := 0; b.Loop(); i++ {
		if limit := s.View().RegistryLimit(strconv.Itoa(i%nodes), "registry.example"); len(limit.Ports) != 1 {
			b.Fatalf("got %+v", limit)
		}
	}
}

func TestOnlyLoopbackRegistriesBecomeUnrestricted(t *testing.T) {
	for image, want := range map[string]int{
		"localhost:5000/app": 1, "127.0.0.1:5000/app": 1, "[::1]:5000/app": 1,
		"nginx": 0, "registry.example.com/app": 0, "169.254.0.7/app": 0,
	} {
		var s api.Service
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
		if got := unrestrictedRegistries(&s); len(got) != want {
			t.Errorf("%s: got %q", image, got)
		}
	}
}
