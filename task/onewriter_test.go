package task_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

// writer describes a test task that mounts the volume "data".
type writer struct {
	id, service string
	slot        int
	desired     swarm.TaskState
	alone       bool
	readOnly    bool
	oneOff      bool
}

func stateWith(writers ...writer) *api.NodeState {
	s := &api.NodeState{ClusterID: cluster, Node: &api.Node{}, Tasks: map[string]*api.Assignment{}}
	for _, w := range writers {
		t := &api.Task{
			Meta: api.Meta{ID: w.id}, ServiceID: w.service, Revision: w.id, Slot: w.slot, DesiredState: w.desired,
			Status:  swarm.TaskStatus{State: swarm.TaskStateAssigned},
			Volumes: []api.TaskVolume{{Name: "data", OneWriter: w.alone}},
		}
		if w.oneOff {
			t.OneOff = &api.OneOff{Kind: api.OneOffRun}
		}
		r := &api.Revision{Meta: api.Meta{ID: w.id}}
		r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Image:  "x",
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data", ReadOnly: w.readOnly}},
		}
		s.Tasks[w.id] = &api.Assignment{Task: t, Revision: r}
	}
	return s
}

func TestOneWriter(t *testing.T) {
	const run, stop, remove, unlisted = swarm.TaskStateRunning, swarm.TaskStateShutdown, swarm.TaskStateRemove, swarm.TaskState("")
	next := writer{id: "new", service: "db", slot: 1, desired: run, alone: true}
	for name, c := range map[string]struct {
		old     writer
		others  []writer
		overlap bool
		waits   bool
	}{
		"same slot":            {old: writer{service: "db", slot: 1, desired: stop}, waits: true},
		"scaled down":          {old: writer{service: "db", slot: 2, desired: remove}, waits: true},
		"removed service":      {old: writer{service: "gone", slot: 1, desired: remove}, waits: true},
		"stopped service":      {old: writer{service: "other", slot: 1, desired: stop}, waits: true},
		"unknown to managers":  {old: writer{service: "gone", slot: 1, desired: unlisted}, waits: true},
		"overlap allowed":      {old: writer{service: "db", slot: 1, desired: stop}, overlap: true},
		"reader":               {old: writer{service: "gone", slot: 1, desired: remove, readOnly: true}},
		"another replica":      {old: writer{service: "db", slot: 2, desired: run}},
		"second service":       {old: writer{service: "other", slot: 1, desired: run}},
		"one-off task":         {old: writer{service: "db", desired: run, oneOff: true}},
		"second service's own": {old: writer{service: "other", slot: 1, desired: stop}, others: []writer{{id: "b", service: "other", slot: 1, desired: swarm.TaskStateReady}}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, fake.Config{Stop: 10 * time.Second}, func(t *testing.T, _ *fake.Engine, m *managers, w *task.Worker) {
				old, next := c.old, next
				old.id, old.desired, next.alone = "old", run, !c.overlap
				w.Set(stateWith(old))
				settle()
				all := append(c.others, next)
				old.desired = c.old.desired
				if old.desired != unlisted {
					all = append(all, old)
				}
				w.Set(stateWith(all...))
				pass(5 * time.Second)
				if c.waits {
					m.expect(t, "new", swarm.TaskStateReady, api.WaitsForWriter("data", "old"))
					pass(6 * time.Second)
				}
				m.expect(t, "new", swarm.TaskStateRunning, "")
			})
		})
	}
}

// Two tasks of a slot that are told to run at the same moment must not both start.
func TestOneWriterAmongSimultaneousStarts(t *testing.T) {
	scenario(t, fake.Config{Start: time.Second}, func(t *testing.T, e *fake.Engine, _ *managers, w *task.Worker) {
		a := writer{id: "a", service: "db", slot: 1, desired: swarm.TaskStateRunning, alone: true}
		b := a
		b.id = "b"
		w.Set(stateWith(a, b))
		pass(time.Minute)
		if started := e.Calls("Start"); len(started) != 1 {
			t.Errorf("started %q", started)
		}
	})
}

func TestOneWriterAfterDaemonRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, m := fake.New(fake.Config{Stop: 10 * time.Second}), newManagers()
		cfg := task.Config{Executor: e, Report: m.report}
		w, end := run(t, cfg)
		w.Set(stateWith(writer{id: "old", service: "gone", slot: 1, desired: swarm.TaskStateRunning}))
		settle()
		end()

		w, end = run(t, cfg) // the new worker has no saved state, so only the engine knows about the old task
		defer end()
		w.Set(stateWith(writer{id: "new", service: "db", slot: 1, desired: swarm.TaskStateRunning, alone: true}))
		pass(5 * time.Second)
		m.expect(t, "new", swarm.TaskStateReady, api.WaitsForWriter("data", "old"))
		pass(6 * time.Second)
		m.expect(t, "new", swarm.TaskStateRunning, "")
	})
}

// A leftover container that the engine cannot inspect is never removed. It must only block tasks that use the
// volumes that it mounts.
func TestOneWriterWithContainerThatCannotBeInspected(t *testing.T) {
	for name, c := range map[string]struct {
		readOnly bool
		state    swarm.TaskState
		err      string
	}{
		"writer": {state: swarm.TaskStateReady, err: api.WaitsForWriter("data", "old")},
		"reader": {readOnly: true, state: swarm.TaskStateRunning},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				damaged := false
				fail := func(op, taskID string) error {
					if damaged && op == "Inspect" && taskID == "old" {
						return errors.New("RWLayer of container is unexpectedly nil")
					}
					return nil
				}
				e, m := fake.New(fake.Config{Fail: fail}), newManagers()
				cfg := task.Config{Executor: e, Report: m.report}
				w, end := run(t, cfg)
				w.Set(stateWith(writer{id: "old", service: "gone", slot: 1, desired: swarm.TaskStateRunning, readOnly: c.readOnly}))
				settle()
				end()

				damaged = true
				w, end = run(t, cfg)
				defer end()
				w.Set(stateWith(writer{id: "new", service: "db", slot: 1, desired: swarm.TaskStateRunning, alone: true}))
				pass(time.Hour)
				m.expect(t, "new", c.state, c.err)
			})
		})
	}
}

// The managers may withdraw a task before its new container has been inspected for the first time.
func TestOneWriterWithContainerThatWasNeverInspected(t *testing.T) {
	for name, c := range map[string]struct {
		start        time.Duration
		inspectFails bool
	}{
		"the engine cannot inspect it": {inspectFails: true},
		"it is still starting":         {start: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			fail := func(op, taskID string) error {
				if c.inspectFails && op == "Inspect" && taskID == "old" {
					return context.DeadlineExceeded
				}
				return nil
			}
			scenario(t, fake.Config{Start: c.start, Fail: fail}, func(t *testing.T, e *fake.Engine, m *managers, w *task.Worker) {
				w.Set(stateWith(writer{id: "old", service: "gone", slot: 1, desired: swarm.TaskStateRunning}))
				settle()
				w.Set(stateWith(writer{id: "new", service: "db", slot: 1, desired: swarm.TaskStateRunning, alone: true}))
				pass(5 * time.Second)
				if started := e.Calls("Start"); len(started) != 1 {
					t.Errorf("started %q, want only the old task", started)
				}
				m.expect(t, "new", swarm.TaskStateReady, api.WaitsForWriter("data", "old"))
			})
		})
	}
}
