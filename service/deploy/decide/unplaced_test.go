package decide

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestReplicaWithoutANodeFailsOnlyIfItIsNew(t *testing.T) {
	runs := swarm.Task{Slot: 1, NodeID: "n1", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	waits := func(slot int) swarm.Task {
		status := swarm.TaskStatus{State: swarm.TaskStatePending, Err: "no suitable node (x)"}
		return swarm.Task{Slot: slot, DesiredState: swarm.TaskStateRunning, Status: status}
	}
	for name, test := range map[string]struct {
		before, after []swarm.Task
		want          health.Result
	}{
		"as before":            {[]swarm.Task{runs, waits(2)}, []swarm.Task{runs, waits(2)}, health.Succeeded},
		"one more":             {[]swarm.Task{runs, waits(2)}, []swarm.Task{runs, waits(2), waits(3)}, health.Unplaceable},
		"a replacement waited": {[]swarm.Task{runs, waits(1)}, []swarm.Task{runs, waits(2)}, health.Unplaceable},
		"nothing runs":         {[]swarm.Task{waits(1)}, []swarm.Task{waits(1)}, health.Unplaceable},
	} {
		o := health.Observation{Tasks: test.after}
		o.Service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(len(test.after)))}
		f := NewFollower(&compose.Service{}, "", health.Change{Changed: true})
		f.UnplacedBefore = UnplacedReplicas(test.before)[""]
		f.Observe(o, time.Now())
		f.Observe(o, time.Now().Add(time.Minute))
		if f.Result != test.want {
			t.Errorf("%s: got the result %v, want %v", name, f.Result, test.want)
		}
	}
}
