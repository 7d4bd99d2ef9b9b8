package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestBlipDuringFailedPreparation checks that the old task keeps running if its node is DOWN for a moment while
// the replacement is being prepared, and the replacement is then rejected.
func TestBlipDuringFailedPreparation(t *testing.T) {
	kinds := map[string][]option{
		"movable":   nil,
		"pinned":    {onlyOnN1},
		"host port": {onlyOnN1, onHostPort},
		"global":    {onlyOnN1, global},
	}
	actions := []string{swarm.UpdateFailureActionPause, swarm.UpdateFailureActionContinue, swarm.UpdateFailureActionRollback}
	for kind, options := range kinds {
		for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
			for _, action := range actions {
				t.Run(strings.Join([]string{kind, order, action}, " "), func(t *testing.T) {
					inWorld(t, 2, func(w *world) {
						w.create(1, "v1", append(options, updating(swarm.UpdateConfig{Parallelism: 1, Order: order, FailureAction: action}))...)
						w.wait(time.Minute)
						original := w.tasks(isRunning)[0]
						w.setFate(badV2("never"))
						w.change("v2")
						w.wait(time.Second)
						w.nodeDown(original.NodeID, false)
						w.wait(2 * time.Second)
						w.setFate(badV2("reject"))
						w.nodeBack(original.NodeID)
						w.confirm(original.ID)
						w.wait(time.Second)
						w.rejectUnprepared("web-2")
						w.wait(10 * time.Minute)
						if got := w.runningIDs(); got != original.ID {
							t.Fatalf("running: %q, want the original %s%s", got, original.ID, w.dump())
						}
					})
				})
			}
		}
	}
}

// TestRebootDuringFailedPreparation checks that a slot returns to its old revision if its node reboots while
// the replacement task is being prepared, and the replacement task is then rejected.
func TestRebootDuringFailedPreparation(t *testing.T) {
	for _, action := range []string{swarm.UpdateFailureActionPause, swarm.UpdateFailureActionContinue} {
		t.Run(action, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.create(1, "v1", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: action}))
				w.wait(time.Minute)
				original := w.tasks(isRunning)[0]
				w.setFate(badV2("never"))
				w.change("v2")
				w.wait(time.Second)
				w.nodeDown("n1", false)
				w.wait(time.Minute)
				w.setFate(badV2("reject"))
				w.nodeBack("n1")
				w.report(original.ID, swarm.TaskStateFailed, "the host has rebooted")
				w.wait(10 * time.Minute)
				w.expectUpdate(swarm.UpdateStatePaused, "No such image")
				w.expectRunning("1:1")
				w.expectQuiet()
			})
		})
	}
}

// TestDrainDuringFailedPreparation drains a node during an update whose new tasks fail. The task must move to
// another node with its old revision. The test covers an update that tolerates failures, and a service whose
// failed tasks are not restarted.
func TestDrainDuringFailedPreparation(t *testing.T) {
	noRestarts := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	}
	for name, o := range map[string]option{
		"continue":    updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionContinue}),
		"no restarts": noRestarts,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(1, "v1", o)
				w.wait(time.Minute)
				drained := w.tasks(isRunning)[0].NodeID
				w.setFate(badV2("never"))
				w.change("v2")
				w.wait(time.Second)
				w.setNode(drained, func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
				w.wait(time.Second)
				w.setFate(badV2("reject"))
				w.rejectUnprepared("web-2")
				w.wait(10 * time.Minute)
				w.expectUpdate(swarm.UpdateStatePaused, oldTaskKept)
				w.expectRunning("1:1")
				if w.tasks(isRunning)[0].NodeID == drained {
					t.Errorf("the task is still on the drained node%s", w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}

// TestRejectedBeforeTheOldTaskResumes checks the update's status message when the old task's node is back
// online but has not reported the task's status yet.
func TestRejectedBeforeTheOldTaskResumes(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = badV2("never")
		w.create(1, "v1")
		w.wait(time.Minute)
		original := w.tasks(isRunning)[0]
		w.change("v2")
		w.wait(time.Second)
		w.nodeDown(original.NodeID, false)
		w.wait(2 * time.Second)
		w.nodeBack(original.NodeID)
		w.wait(100 * time.Millisecond)
		w.rejectUnprepared("web-2")
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, oldTaskKept)
		if got := w.runningIDs(); got != original.ID {
			t.Errorf("running: %q, want the original %s%s", got, original.ID, w.dump())
		}
	})
}

// rejectUnprepared makes the nodes reject the tasks of a revision that are still being prepared.
func (w *world) rejectUnprepared(revision string) {
	for _, t := range w.tasks(func(t *api.Task) bool { return t.Revision == revision && t.NodeID != "" }) {
		if api.Before(t.Status.State, swarm.TaskStateReady) {
			w.report(t.ID, swarm.TaskStateRejected, "No such image")
		}
	}
}
