package serviceapi_test

import (
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// failUpdate updates a service to an image, and pauses that update as the orchestrator does.
func failUpdate(w *controltest.World, id, image string) *api.Service {
	s := api.Clone(w.Change(id, controltest.Image(image)))
	s.FailedRevisions = append(slices.Clone(s.FailedRevisions), s.Revision)
	s.Rollouts = slices.Clone(s.Rollouts)
	r := s.Rollout()
	r.Phase, r.Result = api.RolloutPaused, api.RolloutFailed
	w.Put(s)
	return w.Service(id)
}

func addRunningTask(w *controltest.World, s *api.Service, age time.Duration) {
	w.Put(&api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, DesiredState: swarm.TaskStateRunning,
		Status: swarm.TaskStatus{State: swarm.TaskStateRunning, Timestamp: w.Now().Add(-age)},
	})
}

func TestRollbackKeepsWorkingTasks(t *testing.T) {
	for name, c := range map[string]struct {
		// firstRuns is set if a task of the first revision is left. A task of the failed one has run for failedRunsFor.
		firstRuns     bool
		failedRunsFor time.Duration
		isRefused     bool
	}{
		"a working task is left":            {firstRuns: true, failedRunsFor: time.Second, isRefused: true},
		"no task works":                     {failedRunsFor: time.Second},
		"the failed revision has recovered": {firstRuns: true, failedRunsFor: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			first := w.Create(controltest.Spec("web"))
			if c.firstRuns {
				addRunningTask(w, first, 2*time.Hour)
			}
			failed := failUpdate(w, first.ID, "app:2")
			addRunningTask(w, failed, c.failedRunsFor)
			failUpdate(w, first.ID, "app:3")

			err := w.RollBackTo(first.ID, "")
			if c.isRefused {
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, "'shoal service rollback --to 1 web'")
				err = w.RollBackTo(first.ID, "2") // A user who names the failed revision gets it.
			}
			if err != nil || w.Service(first.ID).Revision != failed.Revision {
				t.Errorf("the service has not returned to the second revision: %v", err)
			}
		})
	}
}
