package remote

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestImageCrossesToAZoneOnce checks that only one node of a zone at a time may fetch an image from outside the zone.
func TestImageCrossesToAZoneOnce(t *testing.T) {
	s, ids := store.New(), []string{"sha256:1"}
	put := func(objects ...api.Object) {
		t.Helper()
		for _, o := range objects {
			if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(o) }); err != nil {
				t.Fatal(err)
			}
		}
	}
	put(&api.Revision{Meta: api.Meta{ID: "r"}, Images: api.ImageSet{IDs: ids}})
	for id, zone := range map[string]string{"source": "a", "a1": "a", "b1": "b", "b2": "b", "b3": "b", "b4": "b", "c1": "c", "none": ""} {
		n := &api.Node{Meta: api.Meta{ID: id}, Description: swarm.NodeDescription{Hostname: id}}
		n.Spec.Labels = map[string]string{api.ZoneLabel: zone}
		put(n, &api.Task{Meta: api.Meta{ID: id}, NodeID: id, Revision: "r", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStatePreparing}})
	}
	var turns zoneTurns
	asks := func(nodeID, want string, have ...string) {
		t.Helper()
		var sources []api.ImageSource
		for _, id := range append([]string{"source"}, have...) {
			sources = append(sources, api.ImageSource{NodeID: id})
		}
		turns.mark(s.View(), nodeID, "app", ids, sources)
		var got []string
		for _, s := range sources {
			got = append(got, strings.TrimSpace(fmt.Sprint(map[bool]string{false: "near ", true: "far "}[s.Far], s.After)))
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s is told %q, want %q", nodeID, got, want)
		}
	}
	asks("a1", "near")
	asks("none", "near")
	asks("b1", "far")
	asks("b2", "far b1")
	asks("b1", "far")
	asks("c1", "far")

	task, _ := s.View().Tasks.Get("b1")
	task = api.Clone(task)
	task.Status.State = swarm.TaskStateRejected
	put(task)
	asks("b2", "far")
	asks("b3", "far b2")

	node, _ := s.View().Nodes.Get("b2")
	node = api.Clone(node)
	node.Status.State = swarm.NodeStateDown
	put(node)
	asks("b3", "far")
	asks("b4", "far b3")
	asks("b4", "far, near", "b3") // if b3 fails to provide the image, b4 need not wait for b3
}
