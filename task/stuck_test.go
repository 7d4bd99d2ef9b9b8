package task_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// stuckEngine never finishes creating the container of the task "stuck".
type stuckEngine struct{ *fake.Engine }

func (e stuckEngine) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (string, []api.Note, error) {
	if a.Task.ID == "stuck" {
		<-ctx.Done()
	}
	return e.Engine.Create(ctx, s, a)
}

func TestStuckActionLeavesItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManagers()
		w, end := run(t, task.Config{Executor: stuckEngine{fake.New(fake.Config{})}, Report: m.report, Starts: 1})
		defer end()
		w.Set(m.want(swarm.TaskStateRunning, "stuck"))
		pass(time.Minute)
		w.Set(m.want(swarm.TaskStateRunning, "other"))
		settle()
		m.expect(t, "other", swarm.TaskStateRunning, "")
	})
}

// hungMountEngine creates no container before a given time.
type hungMountEngine struct {
	*fake.Engine
	until time.Time
}

func (e hungMountEngine) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (string, []api.Note, error) {
	if time.Now().Before(e.until) {
		return "", nil, &mountcheck.HungError{Path: "/mnt/nfs"}
	}
	return e.Engine.Create(ctx, s, a)
}

func TestTaskNamesItsHungMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManagers()
		engine := hungMountEngine{fake.New(fake.Config{}), time.Now().Add(2 * time.Minute)}
		w, end := run(t, task.Config{Executor: engine, Report: m.report})
		defer end()
		w.Set(m.want(swarm.TaskStateRunning, "a"))
		pass(time.Minute)
		m.expect(t, "a", swarm.TaskStatePreparing, "the file system at /mnt/nfs does not respond")
		pass(5 * time.Minute)
		m.expect(t, "a", swarm.TaskStateRunning, "")
	})
}
