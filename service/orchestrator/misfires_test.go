package orchestrator

import (
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The tests in this file cover cases that other orchestrators got wrong. Further such tests are
// TestFailuresAddUp, TestCrashLoopBacksOff, TestNewerSpecSupersedesStuckOne and TestFailedUpdatePauses. The
// last two cover a newer spec that waits behind a stuck or paused update.

// TestRestartDuringRollback checks that a task that crashes during a rollback restarts with the revision that
// is being restored, never with the failed revision.
func TestRestartDuringRollback(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.fate = badV2("crash 3s")
		c := swarm.UpdateConfig{Parallelism: 2, Monitor: 5 * time.Second, FailureAction: swarm.UpdateFailureActionRollback}
		back := swarm.UpdateConfig{Parallelism: 1, Delay: 4 * time.Second, FailureAction: swarm.UpdateFailureActionContinue}
		w.create(5, "v1", updating(c), func(s *swarm.ServiceSpec) { s.RollbackConfig = &back })
		w.wait(time.Second)
		w.change("v2")
		for i := 0; w.service().UpdateStatus == nil || w.service().UpdateStatus.State != swarm.UpdateStateRollbackStarted; i++ {
			if i > 600 {
				t.Fatalf("no rollback%s", w.dump())
			}
			w.wait(100 * time.Millisecond)
		}
		begun := time.Now()
		for i := range 10 { // Crash both old and new tasks during the rollback.
			if all := w.tasks(isRunning); len(all) > 0 {
				w.report(all[i%len(all)].ID, swarm.TaskStateFailed, "killed")
			}
			w.wait(time.Second)
		}
		w.wait(2 * time.Minute)
		w.expectRunning("1:1 2:1 3:1 4:1 5:1")
		w.expectUpdate(swarm.UpdateStateRollbackCompleted, "update rolled back")
		for _, task := range w.tasks(func(t *api.Task) bool { return t.Revision == "web-2" && t.CreatedAt.After(begun) }) {
			t.Errorf("task %s of the failed version was made in the rollback%s", task.ID, w.dump())
		}
		w.expectQuiet()
	})
}

// TestNewSpecDuringRollback checks that a new service spec submitted during a rollback is applied and cancels
// the rollback.
func TestNewSpecDuringRollback(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = badV2("crash 1s")
		w.create(4, "v1", updating(swarm.UpdateConfig{Parallelism: 2, FailureAction: swarm.UpdateFailureActionRollback}),
			func(s *swarm.ServiceSpec) { s.RollbackConfig = &swarm.UpdateConfig{Parallelism: 1, Delay: time.Minute} })
		w.wait(time.Second)
		w.change("v2")
		w.wait(3 * time.Second)
		w.expectUpdate(swarm.UpdateStateRollbackStarted, "")
		w.change("v3")
		w.wait(time.Minute)
		w.expectRunning("1:3 2:3 3:3 4:3")
		w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
		w.expectQuiet()
	})
}

// TestAttemptsAndWindow checks the maximum attempts of a restart policy. With a window, the limit applies to
// the restarts within the window, as in Swarm. Without a window, the limit applies to consecutive crashes.
func TestAttemptsAndWindow(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		window, delay, crash time.Duration
		attempts             uint64
		tasks                int // expected number of tasks within an hour; 0 means unlimited
	}{
		{"window shorter than the delay", time.Second, 10 * time.Second, 100 * time.Millisecond, 2, 0},
		{"window longer than all attempts", 10 * time.Minute, time.Second, 100 * time.Millisecond, 2, 3},
		{"window longer than all runs", 2 * time.Minute, time.Second, 20 * time.Second, 3, 4},
		{"window shorter than the runs", 30 * time.Second, time.Second, 20 * time.Second, 2, 0},
		{"window shorter than stable runs", 2 * time.Minute, time.Second, 100 * time.Second, 3, 0},
		{"many attempts in a long window", time.Hour, time.Millisecond, 20 * time.Second, 1000, 0},
		{"no window", 0, time.Second, 100 * time.Millisecond, 2, 3},
		{"no window, stable runs", 0, time.Second, 2 * time.Minute, 2, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.fate = func(*api.Task, string) string { return "crash " + tt.crash.String() }
				made, latest := map[string]bool{}, time.Time{}
				w.create(1, "v1", func(s *swarm.ServiceSpec) {
					s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: "any", Delay: &tt.delay, MaxAttempts: &tt.attempts, Window: &tt.window}
				})
				for range 720 {
					w.wait(5 * time.Second)
					for _, task := range w.tasks(nil) {
						made[task.ID] = true
						if task.CreatedAt.After(latest) {
							latest = task.CreatedAt
						}
					}
				}
				if tt.tasks > 0 && len(made) != tt.tasks {
					t.Errorf("%d tasks, want %d%s", len(made), tt.tasks, w.dump())
				}
				if tt.tasks == 0 && time.Since(latest) > 2*maxBackOff {
					t.Errorf("given up after %d tasks%s", len(made), w.dump())
				}
			})
		})
	}
}

// TestEveryStopIsAnnounced checks that, whatever the reason for stopping a task, the task first gets a stop
// request and stays in the store until its node reports that it has exited. This allows new connections to be
// routed away from the task before it receives the stop signal.
func TestEveryStopIsAnnounced(t *testing.T) {
	for name, stop := range map[string]func(w *world){
		"update":     func(w *world) { w.change("v2") },
		"scale down": func(w *world) { w.scale(1) },
		"drained": func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		},
		"constraints": func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Labels = map[string]string{"out": "true"} })
		},
		"stop": func(w *world) { w.setStopped(true) },
		"removed": func(w *world) {
			w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		},
		"rebalance": func(w *world) {
			// Mark the task and add the new node in one transaction, because a task cannot move to the node
			// that it is already on.
			w.update(func(tx *store.Tx) error {
				for task := range tx.Tasks.All() {
					if task.NodeID == "n1" {
						task = api.Clone(task)
						task.Leave = true
						return errors.Join(tx.Put(task), tx.Put(readyNode("n3")))
					}
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(4, "v1", published, constrained("node.labels.out!=true"))
				w.wait(time.Second)
				before := w.tasks(isRunning)
				ended := map[string]swarm.TaskState{} // desired state of each task before it exited, by task ID
				stop(w)
				for range 400 {
					w.wait(10 * time.Millisecond)
					for _, was := range before {
						now, ok := w.store.View().Tasks.Get(was.ID)
						switch {
						case !ok && ended[was.ID] == "":
							t.Fatalf("task %s is gone without a word%s", was.ID, w.dump())
						case ok && now.DesiredState != swarm.TaskStateRunning:
							ended[was.ID] = now.DesiredState
						case ok && api.Terminal(now.Status.State):
							t.Fatalf("task %s ended untold%s", was.ID, w.dump())
						}
					}
				}
				if len(ended) == 0 {
					t.Errorf("nothing was stopped%s", w.dump())
				}
			})
		})
	}
}
