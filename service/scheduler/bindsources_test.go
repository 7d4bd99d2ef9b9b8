package scheduler

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

func TestNodesThatCreateBindSources(t *testing.T) {
	r := &api.Revision{}
	r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
		{Type: mount.TypeBind, Source: "/srv", Target: "/srv", BindOptions: &mount.BindOptions{CreateMountpoint: true}},
	}}
	q, err := NewRequest(r)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		engine   string
		features []api.Feature
		want     bool
	}{{"20.10.24+dfsg1", nil, false}, {"23.0.0", nil, true}, {"20.10.24+dfsg1", api.Features(), true}} {
		n := testNode("n1", gib, nil)
		n.Description.Engine.EngineVersion = tt.engine
		n.Features = tt.features
		s := New()
		s.SetNode(n)
		if why := s.Refusal(q); (why == "") != tt.want {
			t.Errorf("engine %s with %d features: %q", tt.engine, len(tt.features), why)
		}
	}
}
