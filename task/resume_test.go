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
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

// rebooted runs tasks a and b, simulates a reboot that stops their containers, and starts a new worker. Only
// task a is marked to stay on its node. restored returns the indexes of the states from which files were
// restored.
func rebooted(t *testing.T, restoreErr error, story func(e *fake.Engine, m *managers, w *task.Worker, restored func() []uint64)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e, m := fake.New(fake.Config{}), newManagers()
		var (
			mu      sync.Mutex
			indexes []uint64
		)
		cfg := task.Config{Executor: e, Report: m.report, StateDir: dir, RestoreFiles: func(_ context.Context, s *api.NodeState, a *api.Assignment, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if e.Container(a.Task.ID).Phase == task.Running {
				t.Errorf("files of %s were restored out of turn", a.Task.ID)
			}
			indexes = append(indexes, s.Index)
			return restoreErr
		}}
		w, end := run(t, cfg)
		s := m.want(swarm.TaskStateRunning, "a", "b")
		w.Set(s)
		settle()
		end()
		e.Exit("a", 255)
		e.Exit("b", 255)

		w = task.New(cfg)
		w.Resume(&api.NodeState{Tasks: map[string]*api.Assignment{"a": s.Tasks["a"]}})
		w.Online(false)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = w.Run(ctx) })
		defer running.Wait()
		defer cancel()
		pass(time.Second)
		story(e, m, w, func() []uint64 {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(indexes)
		})
	})
}

func TestResumeWithoutManagers(t *testing.T) {
	rebooted(t, nil, func(e *fake.Engine, m *managers, _ *task.Worker, restored func() []uint64) {
		pass(time.Minute)
		if a, b := e.Container("a").Phase, e.Container("b").Phase; a != task.Running || b != task.Exited {
			t.Errorf("the task that stays is %s, the other %s", a, b)
		}
		e.Exit("a", 1)
		pass(time.Minute)
		m.expect(t, "a", swarm.TaskStateRunning, "")
		if got := restored(); !slices.Equal(got, []uint64{0}) || e.Container("a").Phase != task.Running {
			t.Errorf("files were restored from states %v, want once from the kept one", got)
		}
	})
}

func TestResumeWithManagers(t *testing.T) {
	rebooted(t, nil, func(e *fake.Engine, m *managers, w *task.Worker, restored func() []uint64) {
		w.Online(true)
		pass(time.Minute)
		if e.Container("a").Phase == task.Running {
			t.Fatal("started before the managers said that it still is to run")
		}
		s := m.want(swarm.TaskStateRunning)
		w.Set(s)
		settle()
		m.expect(t, "a", swarm.TaskStateRunning, "")
		m.expect(t, "b", swarm.TaskStateFailed, "task: non-zero exit (255)")
		if got := restored(); !slices.Equal(got, []uint64{s.Index}) || e.Container("a").Phase != task.Running {
			t.Errorf("files were restored from states %v, and the container is %s", got, e.Container("a").Phase)
		}
		e.Exit("a", 1) // from now on, the managers decide about restarts
		settle()
		m.expect(t, "a", swarm.TaskStateFailed, "task: non-zero exit (1)")
	})
}

func TestResumeOfReleasedTask(t *testing.T) {
	rebooted(t, nil, func(e *fake.Engine, m *managers, w *task.Worker, _ func() []uint64) {
		before := starts(e)
		w.Online(true)
		w.Set(m.want(swarm.TaskStateShutdown, "a"))
		pass(time.Minute)
		m.expect(t, "a", swarm.TaskStateShutdown, "")
		if starts(e) != before {
			t.Error("it was started")
		}
	})
}

// TestResumeFails covers a task that fails to resume after a reboot. Without managers, the node retries. With
// managers, the task fails and can be replaced.
func TestResumeFails(t *testing.T) {
	rebooted(t, errors.New("no space left on device"), func(_ *fake.Engine, m *managers, w *task.Worker, restored func() []uint64) {
		pass(time.Minute)
		if n := len(restored()); n < 3 || n > 8 {
			t.Errorf("%d attempts in a minute", n)
		}
		w.Online(true)
		w.Set(m.want(swarm.TaskStateRunning))
		settle()
		m.expect(t, "a", swarm.TaskStateFailed, "task: non-zero exit (255)")
	})
}

func TestResumeAll(t *testing.T) {
	t.Run("starts", func(t *testing.T) {
		rebooted(t, nil, func(e *fake.Engine, m *managers, w *task.Worker, _ func() []uint64) {
			pass(time.Minute)
			w.ResumeAll(m.want(swarm.TaskStateRunning), nil)
			pass(time.Minute)
			before := starts(e)
			w.Online(true)
			w.Set(m.want(swarm.TaskStateRunning))
			settle()
			m.expect(t, "b", swarm.TaskStateRunning, "")
			if e.Container("b").Phase != task.Running || starts(e) != before {
				t.Error("the task did not run when the managers returned")
			}
		})
	})
	t.Run("holds", func(t *testing.T) {
		rebooted(t, nil, func(_ *fake.Engine, m *managers, w *task.Worker, _ func() []uint64) {
			w.ResumeAll(&api.NodeState{}, map[string]string{"b": "no secret"})
			pass(time.Minute)
			m.expect(t, "b", swarm.TaskStateFailed, "not started after a reboot without a quorum: no secret")
		})
	})
}

// TestDataMayHaveFailedOver covers a daemon without a saved state, such as that of a locked manager.
func TestDataMayHaveFailedOver(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e, m := fake.New(fake.Config{}), newManagers()
		cfg := task.Config{Executor: e, Report: m.report, StateDir: dir}
		w, end := run(t, cfg)
		s := m.want(swarm.TaskStateRunning, "a", "b")
		s.Tasks["b"].Data = api.DataAlsoElsewhere
		w.Set(s)
		settle()
		end()
		e.Exit("a", 255)
		e.Exit("b", 255)
		w = task.New(cfg)
		w.Online(false)
		go func() { _ = w.Run(t.Context()) }()
		pass(time.Minute)
		if a, b := e.Container("a").Phase, e.Container("b").Phase; a != task.Running || b != task.Exited {
			t.Errorf("the task without data is %s, the task with a volume replica %s", a, b)
		}
	})
}
