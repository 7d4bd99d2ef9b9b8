package planner

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func TestDefaultParallelism(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*compose.Service)
		want   uint64
	}{
		"defaults":          {func(*compose.Service) {}, api.ComposeParallelism},
		"update_config":     {func(s *compose.Service) { s.DefaultUpdate = false }, 1},
		"stop-first":        {func(s *compose.Service) { s.Spec.UpdateConfig.Order = swarm.UpdateOrderStopFirst }, 1},
		"without the label": {func(s *compose.Service) { s.Spec.Labels = nil }, 1},
		"global":            {func(s *compose.Service) { s.Spec.Mode.Global = &swarm.GlobalService{} }, 1},
		"replicas per node": {func(s *compose.Service) { s.Spec.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} }, 1},
		"reservations": {func(s *compose.Service) {
			s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 30}}
		}, 1},
		"limits": {func(s *compose.Service) {
			s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 1 << 30}, Reservations: &swarm.Resources{}}
		}, api.ComposeParallelism},
		"volume": {func(s *compose.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Source: "data", Target: "/data"}}
		}, 1},
	} {
		s := &compose.Service{Spec: specWith("app:2"), DefaultUpdate: true}
		s.Spec.Labels = map[string]string{api.ComposeLabel: "true"}
		s.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}
		c.change(s)
		setDefaultParallelism(Operation{Service: s})
		if got := s.Spec.UpdateConfig.Parallelism; got != c.want {
			t.Errorf("%s: the parallelism is %d, want %d", name, got, c.want)
		}
	}
}
