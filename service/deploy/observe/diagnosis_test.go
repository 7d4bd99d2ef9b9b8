package observe

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestCauseIsReportedOnce(t *testing.T) {
	const paused, kept = "update paused due to failure or early termination of task t1", "; the old task was not stopped"
	for _, c := range []struct {
		status                 swarm.TaskStatus
		failure, what, outcome string
	}{
		{swarm.TaskStatus{State: "rejected", Err: "no image"}, paused + ": no image" + kept, "was rejected: no image", paused + kept},
		{swarm.TaskStatus{State: "running"}, paused + ": it answers 500", "failed: it answers 500", paused},
		{swarm.TaskStatus{State: "shutdown", Err: "closed"}, paused + ": closed: set a port", "failed: closed: set a port", paused},
		{swarm.TaskStatus{State: "complete"}, "rolled back: it is a server", "exited with code 0", "rolled back: it is a server"},
	} {
		reason := &api.Reason{}
		if strings.HasPrefix(c.failure, paused) {
			reason = &api.Reason{Code: api.ReasonTaskFailed, Task: "t1", OldTaskKept: strings.HasSuffix(c.failure, kept)}
		}
		what, outcome := separateCause(c.status, health.NewUpdate(&swarm.UpdateStatus{Message: c.failure}, reason), c.failure)
		if what != c.what || outcome != c.outcome {
			t.Errorf("%q: got %q and %q", c.failure, what, outcome)
		}
	}
}
