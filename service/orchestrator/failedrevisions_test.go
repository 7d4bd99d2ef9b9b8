package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func crashesUnlessV1(_ *api.Task, image string) string {
	if image == "v1" {
		return ""
	}
	return "crash 1s"
}

func TestNoRollbackToAFailedRevision(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = crashesUnlessV1
		w.create(2, "v1")
		w.wait(time.Minute)
		w.change("v2")
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, "")
		w.change("v3", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}))
		w.wait(5 * time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, "the previous version has failed, too")
		w.expectServing(1, "web-1")
	})
}

func TestUpdateThatContinuedFailsItsRevision(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = crashesUnlessV1
		w.create(2, "v1", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionContinue}))
		w.wait(time.Minute)
		w.change("v2")
		w.wait(5 * time.Minute)
		w.expectUpdate(swarm.UpdateStateCompleted, "failures in 2 of 2 tasks")
		if failed := w.service().FailedRevisions; !slices.Equal(failed, []string{"web-2"}) {
			t.Errorf("the failed revisions are %q", failed)
		}
	})
}
