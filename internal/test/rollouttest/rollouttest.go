// Package rollouttest puts a stored service into the state that an update status describes.
package rollouttest

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SetStatus replaces the rollouts of a service with one that has a status. A nil status removes a rollout that has begun.
func SetStatus(s *api.Service, status *swarm.UpdateStatus, reason *api.Reason) {
	if status == nil {
		if s.Rollout().Begun() {
			s.SetRollouts(nil)
		}
		return
	}
	r := api.Rollout{Kind: api.RolloutUpdate, Phase: api.RolloutRunning, Message: status.Message}
	if reason != nil {
		r.Reason = *reason
	}
	if status.StartedAt != nil {
		r.StartedAt = *status.StartedAt
	}
	if status.CompletedAt != nil {
		r.EndedAt = *status.CompletedAt
	}
	r.ID = api.DerivedRolloutID(r.StartedAt.UnixNano())
	if strings.HasPrefix(string(status.State), "rollback") {
		r.Kind = api.RolloutRollback
	}
	switch status.State {
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		r.Phase, r.Result = api.RolloutPaused, api.RolloutFailed
	case swarm.UpdateStateCompleted, swarm.UpdateStateRollbackCompleted:
		r.Phase, r.Result = api.RolloutFinished, api.RolloutSucceeded
	}
	if r.Reason.Code == api.ReasonCanaryEnded {
		r.Kind, r.Result = api.RolloutCanary, api.RolloutAborted
	}
	s.SetRollouts(api.Rollouts{r})
}
