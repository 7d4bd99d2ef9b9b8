package httpapi

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// TestWritesNameTheirRollouts checks that a client gets the ID of each rollout that it starts, and can look up the result
// after newer rollouts have followed.
func TestWritesNameTheirRollouts(t *testing.T) {
	s := newShop(t)
	s.must(s.deploy("services: {web: {image: 'web:1'}}", deploy.Options{Detach: true}, nil))
	cluster := s.deployer.Cluster
	read := func() api.ServiceWithReason {
		service, err := cluster.ServiceWithReason(t.Context(), "shop_web")
		s.must(err)
		return service
	}
	update := func(change func(*swarm.ServiceSpec)) string {
		service := read().Service
		change(&service.Spec)
		_, id, err := cluster.UpdateService(t.Context(), "1.50", service, swarm.ServiceUpdateOptions{})
		s.must(err)
		return id
	}
	scaled := update(func(spec *swarm.ServiceSpec) { spec.Mode.Replicated.Replicas = new(uint64(2)) })
	second := update(func(spec *swarm.ServiceSpec) { spec.TaskTemplate.ContainerSpec.Image = "web:2" })
	third := update(func(spec *swarm.ServiceSpec) { spec.TaskTemplate.ContainerSpec.Image = "web:3" })
	params := endpoint.ServiceRollbackParams{To: "1", Version: read().Version.String()}
	_, rollback, err := client.CallForRollout(t.Context(), cluster, endpoint.RollBackService, "shop_web", params, endpoint.None{})
	s.must(err)

	rollouts := read().Rollouts
	for id, want := range map[string]api.RolloutResult{scaled: api.RolloutUnneeded, second: api.RolloutSuperseded, third: api.RolloutRolledBack} {
		if found := rollouts.From(id); len(found) == 0 || found[0].Result != want {
			t.Errorf("rollout %q does not have the result %s: %+v", id, want, rollouts)
		}
	}
	if current := rollouts.Current(); current.ID != rollback || !current.Is(api.RolloutRollback, api.RolloutRunning) {
		t.Errorf("the current rollout is %+v, want the rollback %q", current, rollback)
	}
}

func TestCreationHasRollout(t *testing.T) {
	s := newShop(t)
	cluster := s.deployer.Cluster
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "web:1"}}}
	made, id, err := cluster.CreateService(t.Context(), "1.50", spec, swarm.ServiceCreateOptions{})
	s.must(err)
	service, err := cluster.ServiceWithReason(t.Context(), made.ID)
	s.must(err)
	r := service.Rollouts.Current()
	if id == "" || r.ID != id || r.Kind != api.RolloutCreate || r.Revision == "" || r.StartedAt.IsZero() {
		t.Errorf("the creation has named the rollout %q, and the service has %+v", id, r)
	}
	if service.UpdateStatus != nil {
		t.Errorf("a new service has the update status %+v", service.UpdateStatus)
	}
}
