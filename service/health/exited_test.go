package health

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

func TestNeedsRestart(t *testing.T) {
	start := time.Unix(1000, 0)
	task := func(slot int, state swarm.TaskState, created, ran time.Duration) swarm.Task {
		task := swarm.Task{Slot: slot, DesiredState: swarm.TaskStateRunning}
		task.CreatedAt = start.Add(created)
		task.Status = swarm.TaskStatus{State: state, Timestamp: task.CreatedAt.Add(ran)}
		return task
	}
	plain := swarm.Service{Spec: swarm.ServiceSpec{
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}},
	}}
	published := plain
	published.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
	checked := plain
	checked.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}
	failed := task(1, swarm.TaskStateFailed, 0, time.Second)
	for name, tt := range map[string]struct {
		service swarm.Service
		tasks   []swarm.Task
		want    bool
	}{
		"failed":               {plain, []swarm.Task{failed}, true},
		"replaced":             {plain, []swarm.Task{failed, task(1, swarm.TaskStatePending, time.Second, 0)}, false},
		"slot scaled away":     {plain, []swarm.Task{failed, task(2, swarm.TaskStateRunning, 0, 0)}, false},
		"short step":           {plain, []swarm.Task{task(1, swarm.TaskStateComplete, 0, time.Second)}, false},
		"health-checked step":  {checked, []swarm.Task{task(1, swarm.TaskStateComplete, 0, time.Second)}, false},
		"exited after an hour": {plain, []swarm.Task{task(1, swarm.TaskStateComplete, 0, time.Hour)}, true},
		"exited with a port":   {published, []swarm.Task{task(1, swarm.TaskStateComplete, 0, time.Second)}, true},
	} {
		if why := NeedsRestart(Observation{Service: tt.service, Tasks: tt.tasks}); (why != "") != tt.want {
			t.Errorf("%s: %q", name, why)
		}
	}
}
