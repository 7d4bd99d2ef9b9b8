package health

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestSlotShowsErrorUntilALaterTaskWorks(t *testing.T) {
	container := &swarm.ContainerStatus{ContainerID: "id"}
	failed := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "exit 1", ContainerStatus: container}
	serving := swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: container}
	stopped := swarm.TaskStatus{State: swarm.TaskStateShutdown, ContainerStatus: container}
	neverStarted := swarm.TaskStatus{State: swarm.TaskStateShutdown}
	for name, tt := range map[string]struct {
		earlier []swarm.TaskStatus // The oldest task comes first.
		want    string
	}{
		"a restart after a failure":     {[]swarm.TaskStatus{failed}, "exit 1"},
		"an older task still serves":    {[]swarm.TaskStatus{serving, failed}, "exit 1"},
		"a later task never started":    {[]swarm.TaskStatus{failed, neverStarted}, "exit 1"},
		"a later task is being stopped": {[]swarm.TaskStatus{failed, serving}, ""},
		"a later task was stopped":      {[]swarm.TaskStatus{failed, stopped}, ""},
	} {
		var slot attempts
		for i, status := range tt.earlier {
			status.Timestamp = time.Unix(int64(i), 0)
			slot.add(&swarm.Task{Meta: swarm.Meta{CreatedAt: status.Timestamp}, DesiredState: swarm.TaskStateShutdown, Status: status})
		}
		slot.add(&swarm.Task{DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateAssigned}})
		if got := slot.slot("1/1").Err; got != tt.want {
			t.Errorf("%s: the slot shows the error %q, want %q", name, got, tt.want)
		}
	}
}
