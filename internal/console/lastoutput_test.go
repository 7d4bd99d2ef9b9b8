package console

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLastFailure(t *testing.T) {
	const (
		failed   = swarm.TaskStateFailed
		running  = swarm.TaskStateRunning
		complete = swarm.TaskStateComplete
	)
	now := time.Now()
	task := func(image string, state swarm.TaskState, minutesAgo time.Duration) swarm.Task {
		at := now.Add(-minutesAgo * time.Minute)
		return swarm.Task{
			Meta: swarm.Meta{CreatedAt: at}, Slot: 1, Status: swarm.TaskStatus{State: state, Timestamp: at},
			Spec: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}},
		}
	}
	oneOff := func(kind api.OneOffKind, state swarm.TaskState, minutesAgo time.Duration) swarm.Task {
		t := task("v2", state, minutesAgo)
		t.Slot, t.Labels = 0, map[string]string{api.OneOffLabel: string(kind)}
		return t
	}
	old := task("v1", running, 60)
	for name, tt := range map[string]struct {
		tasks []swarm.Task
		want  string
	}{
		"crash loop":           {[]swarm.Task{task("v1", failed, 9), task("v1", swarm.TaskStateReady, 8)}, "web.1"},
		"just restarted":       {[]swarm.Task{task("v1", failed, 2), task("v1", running, 1)}, "web.1"},
		"fixed":                {[]swarm.Task{task("v1", failed, 2), task("v2", running, 1)}, ""},
		"job has succeeded":    {[]swarm.Task{task("v1", failed, 9), task("v1", complete, 8)}, ""},
		"just rolled back":     {[]swarm.Task{old, task("v2", failed, 1)}, "web.1"},
		"rolled back long ago": {[]swarm.Task{old, task("v2", failed, 9)}, ""},
		"failed migration":     {[]swarm.Task{old, oneOff(api.OneOffBefore, failed, 1)}, "the migration"},
		"fixed migration":      {[]swarm.Task{old, oneOff(api.OneOffBefore, failed, 2), oneOff(api.OneOffBefore, complete, 1)}, ""},
		"a user's command":     {[]swarm.Task{old, oneOff(api.OneOffRun, failed, 1)}, ""},
	} {
		tasks, oneOffs := splitOneOffs(slots("web", tt.tasks, nil))
		got := ""
		if last := lastFailure(tasks, oneOffs, now); last != nil {
			got = last.Name
		}
		if got != tt.want || len(tasks) != 1 {
			t.Errorf("%s: got the output of %q and %d slots, want %q and one slot", name, got, len(tasks), tt.want)
		}
	}
}
