package policy

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRefusesMount(t *testing.T) {
	s := Subject{Spec: &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}}}}
	for condition, want := range map[string]bool{
		`none(spec.TaskTemplate.ContainerSpec.Mounts, .Type == "bind")`:          true,
		`all(spec.TaskTemplate.ContainerSpec.Mounts, .Source startsWith "/srv")`: false,
		`spec.Name == "about something else"`:                                    false,
	} {
		p := &api.Policy{Spec: api.PolicySpec{Mode: api.PolicyEnforce, Require: []api.Requirement{{Expr: condition}}}}
		if got := RefusesMount(p, s, mount.Mount{Type: mount.TypeBind, Source: "/srv/db"}); (got != "") != want {
			t.Errorf("%s: %q", condition, got)
		}
	}
}
