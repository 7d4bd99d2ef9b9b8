package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
)

func TestNextStep(t *testing.T) {
	killed := swarm.Task{Status: swarm.TaskStatus{Err: "task: non-zero exit (137): OOM killed"}}
	limited := killed
	limited.Spec.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 16 << 20}}
	for _, c := range []struct {
		facts  aftermath
		result api.ReleaseResult
		task   *swarm.Task
		want   string
	}{
		{aftermath{}, api.ReleaseFailed, nil, "fix the cause, and deploy again"},
		{aftermath{canRollBack: true}, api.ReleaseFailed, nil, "'shoal stack rollback shop'"},
		{aftermath{canRollBack: true, fromGit: true}, api.ReleaseFailed, nil, "push a new commit"},
		{aftermath{canRollBack: true, isRollback: true}, api.ReleaseFailed, nil, "'shoal stack history shop'"},
		{aftermath{paused: "shop_web"}, api.ReleaseFailed, nil, "'shoal service update shop_web'"},
		{aftermath{canRollBack: true}, api.ReleaseUnplaceable, nil, "'shoal service explain shop_web'"},
		{aftermath{canRollBack: true}, api.ReleaseTimedOut, nil, "'shoal ps shop'"},
		{aftermath{canRollBack: true}, api.ReleaseFailed, &limited, "16MiB: raise the limit (deploy.resources.limits.memory)"},
		{aftermath{fromFolder: true}, api.ReleaseRolledBack, &limited, "--limit-memory SIZE shop_web"},
		{aftermath{}, api.ReleaseFailed, &killed, "its node ran out of memory"},
	} {
		c.facts.stack = "shop"
		failure := &RolloutError{Result: c.result, Services: []ServiceFailure{{Name: "shop_web", Result: c.result, Task: c.task}}}
		if got := c.facts.nextStep(failure); !strings.Contains(got, c.want) {
			t.Errorf("%+v, %s: got %q, want %q", c.facts, c.result, got, c.want)
		}
	}
}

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
		what, outcome := separateCause(c.status, health.NewUpdate(&swarm.UpdateStatus{Message: c.failure}, nil), c.failure)
		if what != c.what || outcome != c.outcome {
			t.Errorf("%q: got %q and %q", c.failure, what, outcome)
		}
	}
}
