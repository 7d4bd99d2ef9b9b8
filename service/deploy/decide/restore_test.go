package decide

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestRestoreWaitsOnlyForAwaitedJobs(t *testing.T) {
	start := time.Unix(100, 0)
	running := health.Observation{Tasks: []swarm.Task{{Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}}}
	for key, want := range map[string]health.Result{"migrate": health.Pending, "reindex": health.Succeeded} {
		job := &compose.Service{Key: key}
		job.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
		f := NewFollower(job, "", health.Change{Changed: true})
		f.FollowRestore([]compose.Dependency{{Key: "migrate", Condition: compose.Completed}})
		f.acceptBackgroundJob(running, start)
		if f.Done() {
			t.Errorf("job %s was accepted as soon as it started", key)
		}
		f.acceptBackgroundJob(running, start.Add(stableAfter))
		if f.Result != want {
			t.Errorf("job %s has the result %d, want %d", key, f.Result, want)
		}
	}
}
