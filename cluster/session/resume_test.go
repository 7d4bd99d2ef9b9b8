package session

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestResumableTask checks that a task marked as resumable gets no traffic, but that its node keeps it
// running and confirms its status. The node is told to stop the task when the orchestrator removes the mark.
func TestResumableTask(t *testing.T) {
	r := newRig(t, nil)
	web := &api.Service{Meta: api.Meta{ID: "s1"}}
	web.Endpoint.Ports = []swarm.PortConfig{{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80, PublishedPort: 8080}}
	task := serving("t1", "n1")
	task.DesiredState, task.Resumable = swarm.TaskStateShutdown, true
	r.update(t, web, task)
	r.lead(t)
	r.client.Report([]api.TaskReport{{TaskID: "t1", Status: task.Status}})
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)

	s := r.state(t, "the task is sent", func(s *api.NodeState) bool { return s.Tasks["t1"] != nil })
	if a := s.Tasks["t1"]; a.Task.DesiredState != swarm.TaskStateRunning || a.Draining || hasBackend(s.Endpoints["s1"], "t1") {
		t.Errorf("desired state %s, draining %t, backends %v", a.Task.DesiredState, a.Draining, s.Endpoints["s1"].Backends)
	}
	r.eventually(t, "the report confirms it", func(v *store.View) bool {
		task, _ = v.Tasks.Get("t1")
		return task.Confirmed
	})

	task = api.Clone(task)
	task.Resumable = false
	r.update(t, task)
	r.state(t, "the task is stopped", stoppingAs("t1", false))
}
