package decide

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestNextStep(t *testing.T) {
	killed := swarm.Task{Status: swarm.TaskStatus{Err: "task: non-zero exit (137): OOM killed"}}
	limited := killed
	limited.Spec.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 16 << 20}}
	job := swarm.Task{JobIteration: new(swarm.Version), Status: swarm.TaskStatus{State: swarm.TaskStateFailed}}
	command := swarm.Task{Status: job.Status}
	command.Labels = map[string]string{api.OneOffLabel: string(api.OneOffBefore)}
	neverRan := job
	neverRan.Status.State = swarm.TaskStateRejected
	for _, c := range []struct {
		facts  Aftermath
		result api.ReleaseResult
		task   *swarm.Task
		want   string
	}{
		{Aftermath{}, api.ReleaseFailed, nil, "fix the cause, and deploy again"},
		{Aftermath{CanRollBack: true}, api.ReleaseFailed, nil, "'shoal stack rollback shop'"},
		{Aftermath{CanRollBack: true, FromGit: true}, api.ReleaseFailed, nil, "push a new commit"},
		{Aftermath{CanRollBack: true, IsRollback: true}, api.ReleaseFailed, nil, "'shoal stack history shop'"},
		{Aftermath{SavedPoint: true}, api.ReleaseRolledBack, &job, "'shoal stack rollback --with-data shop'"},
		{Aftermath{SavedPoint: true}, api.ReleaseRolledBack, &command, "'shoal stack rollback --with-data shop'"},
		{Aftermath{SavedPoint: true}, api.ReleaseRolledBack, &neverRan, "fix the cause, and deploy again"},
		{Aftermath{}, api.ReleaseRolledBack, &job, "fix the cause, and deploy again"},
		{Aftermath{paused: "shop_web"}, api.ReleaseFailed, nil, "'shoal service update shop_web'"},
		{Aftermath{CanRollBack: true}, api.ReleaseUnplaceable, nil, "'shoal service explain shop_web'"},
		{Aftermath{CanRollBack: true}, api.ReleaseTimedOut, nil, "'shoal ps shop'"},
		{Aftermath{CanRollBack: true}, api.ReleaseFailed, &limited, "16MiB: raise the limit (mem_limit or deploy.resources.limits.memory)"},
		{Aftermath{FromFolder: true}, api.ReleaseRolledBack, &limited, "--limit-memory SIZE shop_web"},
		{Aftermath{}, api.ReleaseFailed, &killed, "its node ran out of memory"},
	} {
		c.facts.Stack = "shop"
		failed := []FailedService{{Name: "shop_web", Result: c.result, Task: c.task}}
		if got := c.facts.NextStep(c.result, failed); !strings.Contains(got, c.want) {
			t.Errorf("%+v, %s: got %q, want %q", c.facts, c.result, got, c.want)
		}
	}
}
