package serviceapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
)

// checkPrevious refuses a rollback without a target if it would replace working tasks with a revision that has failed.
func checkPrevious(v *store.View, s *api.Service) error {
	if !slices.Contains(s.FailedRevisions, s.PreviousRevision) {
		return nil
	}
	history := historyOf(v, s)
	i := slices.IndexFunc(history, func(r api.RevisionSummary) bool { return r.Previous })
	if i < 0 || !slices.ContainsFunc(history, func(r api.RevisionSummary) bool { return !r.Failed && r.Tasks > 0 }) {
		return nil
	}
	name := s.Spec.Name
	text := fmt.Sprintf("the previous spec of service %s has failed as revision %d, and would replace tasks that work: ", name, history[i].Number)
	if command := health.RollbackCommand(name, history); command != "" && s.Rollout().Paused() {
		text += fmt.Sprintf("return to the last working revision with '%s'", command)
	} else {
		text += fmt.Sprintf("choose a revision from 'shoal service history %[1]s', and run 'shoal service rollback --to REVISION %[1]s'", name)
	}
	return errdefs.ErrFailedPrecondition.WithMessage(text)
}

// recoveredAfter is how long the tasks of a failed revision must run before the revision counts as working after all.
const recoveredAfter = 5 * time.Minute

// forgetRecovered clears the failure of the revision that a service leaves, if the revision has worked since. That happens
// if the cause lay outside the service, and the update is still paused. old is nil for a new service.
func forgetRecovered(v *store.View, s, old *api.Service, now time.Time) {
	if old == nil || old.Revision == s.Revision || old.RouteErrors != nil || !slices.Contains(old.FailedRevisions, old.Revision) {
		return
	}
	needed := recoveredAfter
	if c := old.Spec.UpdateConfig; c != nil {
		needed = max(needed, c.Monitor)
	}
	hasTasks := false
	for t := range v.Tasks.By(store.ByService, old.ID) {
		if t.Revision != old.Revision || api.Terminal(t.DesiredState) {
			continue
		}
		if t.Status.State != swarm.TaskStateRunning || now.Sub(t.Status.Timestamp) < needed {
			return
		}
		hasTasks = true
	}
	if hasTasks {
		s.FailedRevisions = slices.DeleteFunc(slices.Clone(s.FailedRevisions), func(id string) bool { return id == old.Revision })
	}
}
