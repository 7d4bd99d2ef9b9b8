package session

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestStatesShareEndpoints checks that consecutive node states share the objects of unchanged endpoints. The
// routing mesh recompiles only services whose endpoint pointer has changed.
func TestStatesShareEndpoints(t *testing.T) {
	a := newAssembly(welcome{})
	add := func(frames ...leaderFrame) *api.NodeState {
		t.Helper()
		for i := range frames {
			a.add(&frames[i])
		}
		s, err := a.state(1)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	task := func(service, id string) leaderFrame {
		return leaderFrame{Backend: &backend{ServiceID: service, Backend: api.Backend{TaskID: id}}}
	}
	head := func(service string) leaderFrame {
		return leaderFrame{Endpoint: &api.Endpoint{ServiceID: service}}
	}
	was := add(leaderFrame{Node: &api.Node{}}, head("s1"), head("s2"), task("s1", "t1"), task("s2", "t2"))
	for name, f := range map[string]leaderFrame{
		"backend": task("s2", "t3"), "no backend": {BackendGone: &backendKey{"s2", "t3"}}, "head": head("s2"), "gone": {EndpointGone: "s2"},
	} {
		is := add(f)
		if is.Endpoints["s1"] != was.Endpoints["s1"] || is.Endpoints["s2"] == was.Endpoints["s2"] {
			t.Errorf("%s: %v, then %v", name, was.Endpoints, is.Endpoints)
		}
		was = add(head("s2"))
	}
}
