package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// TestEarlyCrashLeavesAnOldTask updates to a version that crashes after three seconds, in which time an update could
// replace all tasks.
func TestEarlyCrashLeavesAnOldTask(t *testing.T) {
	startFirst := updating(swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst})
	noRestarts := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	}
	for name, test := range map[string]struct {
		replicas uint64
		options  []option
	}{
		"defaults":      {replicas: 2},
		"three tasks":   {replicas: 3},
		"start-first":   {replicas: 2, options: []option{startFirst}},
		"one replica":   {replicas: 1, options: []option{startFirst}},
		"all at a time": {replicas: 3, options: []option{updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst})}},
		"two at a time": {replicas: 4, options: []option{updating(swarm.UpdateConfig{Parallelism: 2})}},
		"global":        {options: []option{global}},
		"no restarts":   {replicas: 2, options: []option{noRestarts}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = func(_ *api.Task, image string) string {
					if image == "v2" {
						return "crash 3s"
					}
					return ""
				}
				w.create(test.replicas, "v1", test.options...)
				w.wait(time.Minute)
				w.change("v2")
				for _, attempt := range []string{"the update", "the resumed update"} {
					w.wait(2 * time.Minute)
					w.expectUpdate(swarm.UpdateStatePaused, "update paused")
					old := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == "web-1" })
					if len(old) != 1 {
						t.Errorf("%d old tasks run after %s, want 1%s", len(old), attempt, w.dump())
					}
					w.update(func(tx *store.Tx) error {
						s := api.Clone(w.service())
						rollouttest.SetStatus(s, nil, nil)
						return tx.Put(s)
					})
				}
			})
		})
	}
}

func TestWaitOfTheLastOldTask(t *testing.T) {
	for name, test := range map[string]struct {
		config swarm.UpdateConfig
		wait   time.Duration
	}{
		"default monitor period": {config: swarm.UpdateConfig{Parallelism: 1}, wait: defaultMonitor},
		"long monitor period":    {config: swarm.UpdateConfig{Parallelism: 1, Monitor: time.Hour}, wait: maxLastTaskWait},
		"failures are tolerated": {config: swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionContinue}},
		"all tasks at a time":    {config: swarm.UpdateConfig{Parallelism: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(2, "v1", updating(test.config))
				w.wait(time.Minute)
				w.change("v2")
				if test.wait > 0 {
					w.wait(test.wait / 2)
					w.expectQuiet()
					w.wait(test.wait / 2)
					w.expectRunning("1:2 2:1")
				}
				w.wait(3 * time.Second)
				w.expectRunning("1:2 2:2")
			})
		})
	}
}

func TestLastOldTaskServesBesideItsReplacement(t *testing.T) {
	for replicas, want := range map[uint64][2]string{1: {"1:1 1:2", "1:2"}, 2: {"1:2 2:1 2:2", "1:2 2:2"}} {
		inWorld(t, 2, func(w *world) {
			w.create(replicas, "v1", updating(swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}))
			w.wait(time.Minute)
			w.change("v2")
			w.wait(defaultMonitor / 2)
			w.expectQuiet()
			w.wait(defaultMonitor / 2)
			w.expectRunning(want[0])
			w.wait(2 * time.Second)
			w.expectRunning(want[1])
			w.expectUpdate(swarm.UpdateStateCompleted, "")
		})
	}
}

// TestLastNodeOfAGlobalService checks that the last node has its new task before the docker CLI stops waiting.
func TestLastNodeOfAGlobalService(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(0, "v1", global)
		w.wait(time.Minute)
		w.change("v2")
		for len(w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == "web-2" })) == 0 {
			w.wait(100 * time.Millisecond)
		}
		w.wait(defaultMonitor - 500*time.Millisecond)
		if all := w.tasks(func(t *api.Task) bool { return t.Revision == "web-2" }); len(all) != 2 {
			t.Errorf("%d new tasks, want 2%s", len(all), w.dump())
		}
	})
}
