package task_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

// hookedNode is a worker whose tasks have hooks. Each hook takes a second, except "hang". The hook "fail" fails.
type hookedNode struct {
	*managers
	engine *fake.Engine
	worker *task.Worker
	labels map[string]string

	hookMu sync.Mutex
	ran    []string
}

func withHooks(t *testing.T, postStart, preStop string, story func(*testing.T, *hookedNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &hookedNode{managers: newManagers(), engine: fake.New(fake.Config{})}
		n.labels = map[string]string{api.PostStartLabel: postStart, api.PreStopLabel: preStop}
		worker, end := run(t, task.Config{Executor: n.engine, Report: n.report, Starts: 1, RunHook: n.runHook})
		defer end()
		n.worker = worker
		n.set(swarm.TaskStateRunning, "a")
		story(t, n)
	})
}

func (n *hookedNode) runHook(ctx context.Context, _ *api.Assignment, hook api.LifecycleHook) error {
	n.hookMu.Lock()
	n.ran = append(n.ran, hook.Command[0])
	n.hookMu.Unlock()
	notify.Sleep(ctx, time.Second)
	switch hook.Command[0] {
	case "hang":
		<-ctx.Done()
	case "fail":
		return errors.New("exit code 1")
	}
	return ctx.Err()
}

func (n *hookedNode) set(desired swarm.TaskState, id string) {
	s := n.want(desired, id)
	if a := s.Tasks[id]; a != nil {
		a.Revision.Spec.Labels = n.labels
	}
	n.worker.Set(s)
	settle()
}

func (n *hookedNode) expectHooks(t *testing.T, want ...string) {
	t.Helper()
	n.hookMu.Lock()
	defer n.hookMu.Unlock()
	if !slices.Equal(n.ran, want) {
		t.Errorf("the hooks %q have run, want %q", n.ran, want)
	}
}

func TestHooksDelayTrafficAndStop(t *testing.T) {
	for _, end := range []swarm.TaskState{swarm.TaskStateShutdown, "gone"} {
		withHooks(t, `[{"command":["one"]},{"command":["two"]}]`, "flush", func(t *testing.T, n *hookedNode) {
			pass(time.Second)
			n.expect(t, "a", swarm.TaskStateStarting, "")
			pass(time.Hour)
			n.expect(t, "a", swarm.TaskStateRunning, "")
			n.set(end, "a")
			if n.engine.Container("a").Phase != task.Running {
				t.Error("the container has stopped before its hook has exited")
			}
			pass(time.Second)
			if c := n.engine.Container("a"); c != nil && c.Phase == task.Running {
				t.Error("the container still runs")
			}
			n.expectHooks(t, "one", "two", "flush")
		})
	}
}

func TestFailedPostStartFailsTheTask(t *testing.T) {
	withHooks(t, `[{"command":["fail"]},{"command":["two"]}]`, "flush", func(t *testing.T, n *hookedNode) {
		pass(time.Minute)
		n.expect(t, "a", swarm.TaskStateFailed, "post_start hook 1: exit code 1")
		n.expectHooks(t, "fail", "flush")
		if slices.Contains(n.history["a"], swarm.TaskStateRunning) {
			t.Error("the task was reported as running")
		}
	})
}

func TestEndlessHooksBlockNothing(t *testing.T) {
	withHooks(t, "hang", "hang", func(t *testing.T, n *hookedNode) {
		n.worker.Set(n.want(swarm.TaskStateRunning, "plain"))
		settle()
		n.expect(t, "plain", swarm.TaskStateRunning, "")
		n.set(swarm.TaskStateShutdown, "a")
		pass(api.DefaultStopGrace)
		n.expect(t, "a", swarm.TaskStateShutdown, "pre_stop hook 1: not finished after 10s (stop_grace_period)")
	})
}

func TestTaskThatCompletesDuringPostStartHasNotFailed(t *testing.T) {
	withHooks(t, "fail", "flush", func(t *testing.T, n *hookedNode) {
		n.engine.Exit("a", 0)
		pass(time.Minute)
		n.expect(t, "a", swarm.TaskStateComplete, "")
		n.expectHooks(t, "fail")
	})
}

func TestPostStartRunsAgainAfterRestartInPlace(t *testing.T) {
	withHooks(t, "warm", "flush", func(t *testing.T, n *hookedNode) {
		pass(time.Minute)
		n.worker.Online(false)
		settle()
		n.engine.Exit("a", 1)
		pass(time.Minute)
		n.expect(t, "a", swarm.TaskStateRunning, "")
		n.expectHooks(t, "warm", "warm")
	})
}
