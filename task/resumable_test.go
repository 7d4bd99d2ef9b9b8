package task_test

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

// TestResumableTasksAreReported covers managers that considered the node lost and now wait for the status of
// each task. They must not get a status from before an engine outage.
func TestResumableTasksAreReported(t *testing.T) {
	scenario(t, fake.Config{}, func(t *testing.T, e *fake.Engine, m *managers, w *task.Worker) {
		w.Set(m.want(swarm.TaskStateRunning, "alive", "dead"))
		settle()
		e.Away()
		settle()
		e.Exit("dead", 137)
		clear(m.history)

		s := m.want(swarm.TaskStateRunning, "alive", "dead")
		for _, a := range s.Tasks {
			a.Task = api.Clone(a.Task)
			a.Task.Resumable = true
		}
		w.Set(s)
		pass(time.Minute)
		e.Back()
		pass(3 * time.Second)
		for id, want := range map[string]swarm.TaskState{"alive": swarm.TaskStateRunning, "dead": swarm.TaskStateFailed} {
			if got := m.history[id]; !slices.Equal(got, []swarm.TaskState{want}) {
				t.Errorf("reports on %s: %v, want only %s", id, got, want)
			}
		}
	})
}
