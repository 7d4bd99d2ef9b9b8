package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestTrafficWithoutEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		w.beating("m0", 0)
		stop := w.beating("w1", 0)
		task := serving("t1", "w1")
		task.DesiredState, task.Resumable = swarm.TaskStateShutdown, true
		if err := w.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(task) }); err != nil {
			t.Fatal(err)
		}
		step := func(what string, h Hello, want bool) {
			t.Helper()
			time.Sleep(time.Minute)
			if err := w.hello(t.Context(), "w1", usual, &h); err != nil {
				t.Fatal(err)
			}
			if isBackend(task, w.store.View()) != want || w.peer("w1").Down == want {
				t.Errorf("%s: want traffic to be %v", what, want)
			}
		}
		alive := Hello{EngineError: "hangs", LiveTasks: []string{"t1"}}
		step("the task lives", alive, true)
		if isBackend(serving("dead, but stays", "w1"), w.store.View()) {
			t.Error("a task that the node does not list gets traffic")
		}
		step("the daemon has restarted", Hello{EngineSilent: "hangs", LiveTasks: alive.LiveTasks}, true)
		step("the engine is back, and the task has not resumed yet", Hello{}, true)
		step("the engine hangs again", alive, true)
		step("the task has died", Hello{EngineError: "hangs"}, false)
		if n, _ := w.store.Node("w1"); time.Since(n.DownSince) != 0 {
			t.Errorf("the delay of a failover began %s before the task died", time.Since(n.DownSince))
		}
		step("the task listens again", alive, true)
		stop()
		w.lost("w1")
		w.ready.Notify()
		w.after(defaultHeartbeat, "w1")
		if isBackend(task, w.store.View()) {
			t.Error("a task on a lost host gets traffic")
		}
	})
}
