package health

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestJobFailed(t *testing.T) {
	inRun := func(run uint64, slot int, state swarm.TaskState) swarm.Task {
		return swarm.Task{Slot: slot, JobIteration: &swarm.Version{Index: run}, Status: swarm.TaskStatus{State: state}}
	}
	failure := inRun(2, 0, swarm.TaskStateFailed)
	for name, c := range map[string]struct {
		labels map[string]string
		tasks  []swarm.Task
		want   bool
	}{
		"failed":                 {nil, []swarm.Task{failure}, true},
		"rejected":               {nil, []swarm.Task{inRun(2, 0, swarm.TaskStateRejected)}, true},
		"waits for a restart":    {nil, []swarm.Task{failure, inRun(2, 0, swarm.TaskStatePending)}, true},
		"another slot completed": {nil, []swarm.Task{failure, inRun(2, 1, swarm.TaskStateComplete)}, true},
		"restarted":              {nil, []swarm.Task{failure, inRun(2, 0, swarm.TaskStateStarting)}, false},
		"completed at last":      {nil, []swarm.Task{failure, inRun(2, 0, swarm.TaskStateComplete)}, false},
		"another slot runs":      {nil, []swarm.Task{failure, inRun(2, 1, swarm.TaskStateRunning)}, false},
		"between two tasks":      {nil, []swarm.Task{inRun(2, 0, swarm.TaskStateComplete), inRun(2, 1, swarm.TaskStatePending)}, false},
		"earlier run":            {nil, []swarm.Task{inRun(1, 0, swarm.TaskStateFailed)}, false},
		"scheduled":              {map[string]string{api.ScheduleLabel: "@daily"}, []swarm.Task{failure}, false},
		"stopped":                {api.SetStopped(nil, true), []swarm.Task{failure}, false},
	} {
		s := swarm.Service{JobStatus: &swarm.JobStatus{JobIteration: swarm.Version{Index: 2}}}
		s.Spec.Labels, s.Spec.Mode.ReplicatedJob = c.labels, &swarm.ReplicatedJob{}
		if got := JobFailed(Observation{Service: s, Tasks: c.tasks}); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
