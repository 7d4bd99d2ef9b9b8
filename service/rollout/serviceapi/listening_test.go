package serviceapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestExplainSilentPorts checks that the explanation of a service reports a published port only if no task
// listens on that port.
func TestExplainSilentPorts(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{
			{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080, PublishMode: "ingress"}, {Protocol: "tcp", TargetPort: 81, PublishedPort: 8081, PublishMode: "ingress"},
		}}
	}))
	run := func(id string, listening *api.Listening) {
		task := &api.Task{Meta: api.Meta{ID: id}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning, Listening: listening}
		task.Status.State = swarm.TaskStateRunning
		w.Put(task)
	}
	expect := func(want ...string) {
		t.Helper()
		e, err := serviceapi.Explain(w.Control, "web")
		if err != nil || !slices.Equal(e.Notes, want) {
			t.Errorf("notes %q, %v; want %q", e.Notes, err, want)
		}
		for _, note := range e.CodedNotes {
			if note.Code == "" || !strings.Contains(note.Text, fmt.Sprintf("on port %d ", note.Port)) {
				t.Errorf("the note %+v has no code, or another port than its text", note)
			}
		}
	}
	run("t1", nil) // This task has no information about listening ports, because its node cannot or does not need to check them.
	expect()
	run("t2", &api.Listening{Open: []uint16{80}, Closed: []uint16{81}})
	expect("no task listens on port 81 (published as 8081) yet; if this lasts, name the port that the program uses, or have it listen on all addresses (0.0.0.0)")
	run("stale", &api.Listening{Closed: []uint16{3000}}) // The service no longer publishes this port.
	run("t3", &api.Listening{Open: []uint16{81}, Closed: []uint16{80}})
	expect()
}
