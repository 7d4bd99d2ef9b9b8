package collect

import (
	"reflect"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// TestNameClashes checks that two stacks may use the same service name. The conflict is only reported if a
// client outside both stacks can resolve the name.
func TestNameClashes(t *testing.T) {
	service := func(stack, name string, aliases ...string) *api.Endpoint {
		return &api.Endpoint{ServiceName: name, Stack: stack, Names: []api.ServiceNames{{NetworkID: "n1", Aliases: aliases}}}
	}
	state := func(more ...*api.Endpoint) *api.NodeState {
		n := &api.Network{}
		n.Spec.Name = "shared"
		s := &api.NodeState{Networks: map[string]*api.Network{"n1": n}, Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{}}
		for _, e := range append(more, service("a", "a_db", "db", "own"), service("a", "a_db2", "db", "own"), service("z", "z_db", "DB")) {
			s.Endpoints[e.ServiceName] = e
		}
		return s
	}
	clash := func(asker string, services ...string) []doctor.NameClash {
		return []doctor.NameClash{{Network: "shared", Name: "db", Services: services, Asker: asker}}
	}
	container := state()
	container.Remotes["g"] = &api.Remote{Names: []string{"shell"}, Networks: []api.Attachment{{NetworkID: "n1"}}}
	elsewhere := state()
	elsewhere.Remotes["g"] = &api.Remote{Names: []string{"shell"}, Networks: []api.Attachment{{NetworkID: "n2"}}}
	for name, c := range map[string]struct {
		state *api.NodeState
		want  []doctor.NameClash
	}{
		"each has its own":       {state(), nil},
		"a third stack":          {state(service("p", "p_proxy", "proxy")), clash("p_proxy", "a_db", "z_db")},
		"a service of no stack":  {state(service("", "proxy")), clash("proxy", "a_db", "z_db")},
		"one that is called so":  {state(service("", "db")), nil},
		"and somebody else":      {state(service("", "db"), service("p", "p_proxy")), clash("p_proxy", "a_db", "db", "z_db")},
		"a container":            {container, clash("shell", "a_db", "z_db")},
		"one on another network": {elsewhere, nil},
	} {
		if got := nameClashes(c.state); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
