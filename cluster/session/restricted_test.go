package session

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestRestrictionsStay checks that tasks keep their allow-from restrictions on clients even if their service
// is removed before the tasks stop.
func TestRestrictionsStay(t *testing.T) {
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "db", Labels: map[string]string{api.AllowFromLabel: "first"}}}
	begin := func() *assembly {
		a := newAssembly(welcome{})
		a.add(&leaderFrame{Node: &api.Node{}})
		a.add(&leaderFrame{Revision: &api.Revision{Meta: api.Meta{ID: "r"}, Spec: spec}})
		return a
	}
	want := func(a *assembly, sent *string, allowFrom string) {
		t.Helper()
		a.add(&leaderFrame{Task: &task{Task: &api.Task{Meta: api.Meta{ID: "t"}, ServiceID: "db", Revision: "r"}, AllowFrom: sent}})
		s, err := a.state(1)
		if err != nil {
			t.Fatal(err)
		}
		if got := *s.Tasks["t"].AllowFrom; got != allowFrom {
			t.Errorf("the task allows %q, want %q", got, allowFrom)
		}
	}
	a := begin()
	want(a, new("web"), "web")
	want(a, nil, "web")
	again := begin()
	again.remember(a)
	want(again, nil, "web")
	want(again, new(""), "") // An empty list allows all clients.
	want(again, nil, "")

	// The daemon has just started, and knows only the task's revision.
	want(begin(), nil, "first")
}
