package docker

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSplitHostname(t *testing.T) {
	of := func(stack string) *api.Network {
		return &api.Network{Spec: swarm.NetworkSpec{Annotations: swarm.Annotations{Labels: map[string]string{api.StackLabel: stack}}}}
	}
	s := &api.NodeState{Networks: map[string]*api.Network{"own": of("blog"), "shared": of(""), "ingress": {Spec: swarm.NetworkSpec{Ingress: true}}}}
	scope := &api.Scope{Stack: "blog"}
	for name, c := range map[string]struct {
		scope    *api.Scope
		networks []string
		host     string
		want     []string // the hostname, the domain, and then the environment variables
	}{
		"divided":             {scope, []string{"own", "shared"}, "smtp.example.com", []string{"smtp", "example.com", "A=b", "HOSTNAME=smtp.example.com"}},
		"only in its stack":   {scope, []string{"own", "ingress"}, "smtp.example.com", []string{"smtp.example.com", "", "A=b"}},
		"of an administrator": {nil, []string{"shared"}, "smtp.example.com", []string{"smtp.example.com", "", "A=b"}},
		"without a dot":       {scope, []string{"shared"}, "smtp", []string{"smtp", "", "A=b"}},
		"none":                {scope, []string{"shared"}, "", []string{"", "", "A=b"}},
	} {
		a := &api.Assignment{Scope: c.scope, Task: &api.Task{}}
		for _, n := range c.networks {
			a.Task.Networks = append(a.Task.Networks, api.Attachment{NetworkID: n})
		}
		host, domain, env := splitHostname(c.host, []string{"A=b"}, s, a)
		if got := append([]string{host, domain}, env...); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
