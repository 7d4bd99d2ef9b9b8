package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// TestWatchWaitsForBefore checks that the progress watch keeps waiting while an update waits for its
// pre-update step. The test uses a service with zero replicas, which would otherwise converge immediately.
func TestWatchWaitsForBefore(t *testing.T) {
	for state, rolledBack := range map[swarm.UpdateState]bool{swarm.UpdateStateRollbackCompleted: true, swarm.UpdateStatePaused: false} {
		var o health.Observation
		o.Service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64)}
		o.Service.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, Message: api.BeforeWaits}
		o.UpdateReason = &api.Reason{Code: api.ReasonBeforeRunning}
		w, now := health.WatchRollout("web", ""), time.Now()
		for _, at := range []time.Time{now, now.Add(time.Hour)} {
			if _, done, err := w.Observe(o, at); done || err != nil || w.Converged() {
				t.Fatalf("while the command runs: done %v, %v", done, err)
			}
		}
		o.Service.UpdateStatus = &swarm.UpdateStatus{State: state, Message: "due to task t1" + api.BeforeFailed + "exit 3"}
		o.UpdateReason = &api.Reason{Code: api.ReasonBeforeFailed, Task: "t1", Cause: "exit 3"}
		if _, done, err := w.Observe(o, now); !done || err == nil || !strings.HasSuffix(err.Error(), ": exit 3") || w.RolledBack() != rolledBack {
			t.Errorf("%s: done %v, rolled back %v, %v", state, done, w.RolledBack(), err)
		}
	}
}

func TestDrainWaitsForCommand(t *testing.T) {
	task := swarm.Task{ServiceID: "s1", NodeID: "n1", DesiredState: swarm.TaskStateComplete, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	task.Labels = map[string]string{api.OneOffLabel: string(api.OneOffBefore)}
	left := health.LeftOn("n1", []swarm.Task{task}, map[string]string{"s1": "web"})
	if len(left) != 1 || left[0] != (health.Left{Name: "web.before", Why: "waiting for its one-off command to finish"}) {
		t.Errorf("left: %+v", left)
	}
}
