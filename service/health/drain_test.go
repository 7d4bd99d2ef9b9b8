package health

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestOutages(t *testing.T) {
	const running, shutdown = swarm.TaskStateRunning, swarm.TaskStateShutdown
	replica := func(nodeID string, state, desired swarm.TaskState, err string) swarm.Task {
		return swarm.Task{ServiceID: "db", Slot: 1, NodeID: nodeID, DesiredState: desired, Status: swarm.TaskStatus{State: state, Err: err}}
	}
	stopped := replica("drained", shutdown, shutdown, "")
	pending := replica("", swarm.TaskStatePending, running, "no suitable node")
	later := replica("other", swarm.TaskStateFailed, shutdown, "exit 1")
	later.CreatedAt = time.Now()
	job := pending
	job.JobIteration = &swarm.Version{}
	noNode := []Outage{{ServiceID: "db", Why: "no suitable node", NoNode: true}}
	for name, c := range map[string]struct {
		displaced []string
		tasks     []swarm.Task
		want      []Outage
	}{
		"replaced":        {[]string{"db"}, []swarm.Task{stopped, replica("other", running, running, "")}, nil},
		"no node":         {[]string{"db"}, []swarm.Task{pending}, noNode},
		"drained before":  {nil, []swarm.Task{stopped, pending}, noNode},
		"other replicas":  {[]string{"db"}, []swarm.Task{pending, replica("other", running, running, "")}, nil},
		"starting":        {[]string{"db"}, []swarm.Task{stopped, replica("other", swarm.TaskStateStarting, running, "")}, []Outage{{ServiceID: "db"}}},
		"failed":          {[]string{"db"}, []swarm.Task{replica("other", swarm.TaskStateFailed, running, "exit 1")}, []Outage{{ServiceID: "db", Why: "exit 1"}}},
		"scaled to zero":  {[]string{"db"}, []swarm.Task{stopped}, nil},
		"another problem": {nil, []swarm.Task{stopped, later, pending}, nil},
		"job":             {[]string{"db"}, []swarm.Task{job}, nil},
	} {
		if got := Outages("drained", c.displaced, c.tasks); !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
