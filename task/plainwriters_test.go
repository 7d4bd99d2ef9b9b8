package task_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

func TestTaskWaitsForPlainWriter(t *testing.T) {
	const prepare, start = swarm.TaskStateReady, swarm.TaskStateRunning
	for name, c := range map[string]struct {
		isPrepared       bool
		desired, waitsAs swarm.TaskState
		allowOverlap     bool
	}{
		"start":                      {desired: start, waitsAs: swarm.TaskStateReady},
		"replacement":                {desired: prepare, waitsAs: swarm.TaskStatePreparing},
		"writer after preparation":   {isPrepared: true, desired: start, waitsAs: swarm.TaskStateReady},
		"overlap is allowed":         {desired: start, waitsAs: swarm.TaskStateReady, allowOverlap: true},
		"replacement allows overlap": {desired: prepare, waitsAs: swarm.TaskStatePreparing, allowOverlap: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs atomic.Bool
				find := func(_ context.Context, _ string, data []api.TaskVolume) (task.PlainWriter, error) {
					if runs.Load() {
						return task.PlainWriter{Container: "shop-db-1", Data: data[0]}, nil
					}
					return task.PlainWriter{}, nil
				}
				m := newManagers()
				w, end := run(t, task.Config{Executor: fake.New(fake.Config{}), Report: m.report, FindPlainWriter: find})
				defer end()
				db := writer{id: "db", service: "db", slot: 1, desired: prepare, alone: true}
				if c.isPrepared {
					w.Set(stateWith(db))
					settle()
				}
				runs.Store(true)
				db.desired = c.desired
				w.Set(stateWith(db))
				pass(10 * time.Minute)
				m.expect(t, "db", c.waitsAs, api.TaskVolume{Name: "data"}.WaitsForContainer("shop-db-1", ""))

				runs.Store(c.allowOverlap)
				db.alone = !c.allowOverlap
				w.Set(stateWith(db))
				pass(2 * time.Second)
				m.expect(t, "db", c.desired, "")
			})
		})
	}
}

func TestOneWriterOfNestedHostPaths(t *testing.T) {
	onHost := func(s *api.NodeState) *api.NodeState {
		for id, a := range s.Tasks {
			source := map[string]string{"old": "/srv/db/", "new": "/srv/db/data"}[id]
			a.Revision.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/data"}}
			a.Task.Volumes = nil
			a.Task.SetData(api.TaskData{HostPaths: []api.TaskHostPath{{Name: id, HostPath: source, OneWriter: true}}})
		}
		return s
	}
	scenario(t, fake.Config{Stop: 10 * time.Second}, func(t *testing.T, _ *fake.Engine, m *managers, w *task.Worker) {
		w.Set(onHost(stateWith(writer{id: "old", service: "gone", slot: 1, desired: swarm.TaskStateRunning})))
		settle()
		w.Set(onHost(stateWith(writer{id: "new", service: "db", slot: 1, desired: swarm.TaskStateRunning})))
		pass(5 * time.Second)
		m.expect(t, "new", swarm.TaskStateReady, api.WaitsForWriter("/srv/db/data", "old"))
		pass(6 * time.Second)
		m.expect(t, "new", swarm.TaskStateRunning, "")
	})
}
