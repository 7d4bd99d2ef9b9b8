package orchestrator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// expectRollouts checks the kind, phase and result of the service's rollouts after its creation, oldest first.
func (w *world) expectRollouts(want ...string) {
	w.t.Helper()
	var got []string
	for _, r := range w.service().Rollouts {
		if r.Kind != api.RolloutCreate {
			got = append(got, strings.TrimSpace(fmt.Sprint(r.Kind, " ", r.Phase, " ", r.Result)))
		}
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("the rollouts are %q, want %q%s", got, want, w.dump())
	}
}

func TestRolloutKeepsItsID(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(2, "v1")
		w.wait(time.Second)
		w.depose()
		w.change("v2")
		w.expectRollouts("update pending")
		id := w.service().Rollout().ID
		w.lead()
		w.wait(time.Second)
		w.expectRollouts("update running")
		w.wait(time.Minute)
		w.expectRollouts("update finished succeeded")
		if r := w.service().Rollout(); r.ID != id || r.Revision != "web-2" {
			t.Errorf("the rollout is %+v, want the ID %s and the revision web-2", r, id)
		}
		for _, task := range w.tasks(nil) {
			if w.service().Rollout().Created(task) != (task.Revision == "web-2") {
				t.Errorf("the rollout is wrong about whether it has created task %s of %s", task.ID, task.Revision)
			}
		}
		w.expectQuiet()
	})
}

func TestRolloutResults(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = crashesAfter(time.Second)
		w.create(2, "v1")
		w.wait(time.Second)
		w.change("v2")
		w.wait(time.Second)
		w.change("bad")
		w.wait(time.Minute)
		w.expectRollouts("update finished superseded", "update paused failed")
		w.change("v3")
		w.wait(time.Minute)
		w.change("bad", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}))
		w.wait(time.Minute)
		w.expectRollouts("update finished superseded", "update finished failed", "update finished succeeded",
			"update finished rolled-back", "rollback finished succeeded")
		w.setStopped(true)
		w.wait(time.Minute)
		w.setStopped(false)
		w.wait(time.Minute)
		w.expectRollouts("update finished failed", "update finished succeeded", "update finished rolled-back",
			"rollback finished succeeded", "stop finished succeeded", "start finished succeeded")
		ids := map[string]bool{}
		for _, r := range w.service().Rollouts {
			ids[r.ID] = true
		}
		if len(ids) != keptRollouts {
			t.Errorf("the rollouts do not have different IDs: %+v", w.service().Rollouts)
		}
	})
}

// TestUnneededRollout checks that a change that replaces no task has a result, but no status for Docker clients.
func TestUnneededRollout(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(2, "v1")
		w.wait(time.Second)
		w.change("v1", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname!=n9"}}
		})
		w.wait(time.Second)
		w.expectRollouts("update finished unneeded")
		if st := w.service().UpdateStatus; st != nil {
			t.Errorf("the status is %+v, want none", st)
		}
		w.expectQuiet()
	})
}

// TestAbortedCanaryIsNoRollback checks that only Docker's status shows the end of a canary as a rollback.
func TestAbortedCanaryIsNoRollback(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(1, "v1")
		w.wait(time.Second)
		w.editService(func(s *api.Service) { RecordAbortedCanary(s, "too many errors", time.Now()) })
		w.wait(time.Second)
		w.expectRollouts("canary finished aborted")
		w.expectUpdate(swarm.UpdateStateRollbackCompleted, "new version ended: too many errors")
		w.expectRunning("1:1")
	})
}
