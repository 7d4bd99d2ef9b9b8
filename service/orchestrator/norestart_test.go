package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The tests in this file cover a replicated service with restart: "no" in its Compose file.

func neverRestarted(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
}

func TestNeverRestartedTaskIsReplacedIfItsNodeIsLost(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(1, "v1", neverRestarted)
		w.wait(time.Minute)
		lost := w.tasks(isRunning)[0].NodeID
		w.nodeDown(lost, false)
		w.wait(10 * time.Minute)
		if moved := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.NodeID != lost }); len(moved) != 1 {
			t.Errorf("no task runs on the other node%s", w.dump())
		}
	})
}

// TestNeverRestartedTaskAfterReboot checks that a task is replaced only if its node was reported down. Otherwise the
// managers see nothing but a task that has exited.
func TestNeverRestartedTaskAfterReboot(t *testing.T) {
	for reportedDown, want := range map[bool]int{true: 1, false: 0} {
		inWorld(t, 1, func(w *world) {
			w.create(1, "v1", neverRestarted)
			w.wait(time.Minute)
			original := w.tasks(isRunning)[0]
			if reportedDown {
				w.nodeDown("n1", false)
				w.wait(time.Minute)
				w.nodeBack("n1")
				w.wait(time.Second)
			}
			w.report(original.ID, swarm.TaskStateFailed, "the host has rebooted")
			w.wait(10 * time.Minute)
			if got := len(w.tasks(isRunning)); got != want {
				t.Errorf("reported down: %t: %d tasks run, want %d%s", reportedDown, got, want, w.dump())
			}
		})
	}
}

// TestCompletedStepIsNotRepeatedIfItsNodeIsLost checks that a step such as a data import runs only once.
func TestCompletedStepIsNotRepeatedIfItsNodeIsLost(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		started := map[string]bool{}
		w.fate = func(t *api.Task, _ string) string {
			started[t.ID] = true
			return "complete 5s"
		}
		w.create(1, "import", neverRestarted)
		w.wait(time.Minute)
		node := w.tasks(nil)[0].NodeID
		w.nodeDown(node, false)
		w.wait(orphanAfter + time.Hour)
		w.nodeBack(node)
		w.wait(time.Hour)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(started) != 1 {
			t.Errorf("%d tasks were started", len(started))
		}
	})
}
