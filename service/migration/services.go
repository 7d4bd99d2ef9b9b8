package migration

import (
	"cmp"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/rules/rolledback"
)

// adoptRollout makes a rollout from the update status, which is all that release 0.4.0 stores.
func adoptRollout(s *api.Service) bool {
	status := s.UpdateStatus
	if status == nil || len(s.Rollouts) > 0 {
		return false
	}
	reason := cmp.Or(s.UpdateReason, new(updateReason(status.Message)))
	r := api.Rollout{Kind: api.RolloutUpdate, Message: status.Message, Reason: *reason, Remark: remarkOf(status.Message)}
	if status.StartedAt != nil {
		r.StartedAt = *status.StartedAt
	}
	if status.CompletedAt != nil {
		r.EndedAt = *status.CompletedAt
	}
	// Releases 0.5.0 and 0.6.0 derive the same ID whenever they read such a service, and other objects may have it.
	r.ID = api.DerivedRolloutID(r.StartedAt.Unix(), r.StartedAt.Nanosecond())
	switch status.State {
	case swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, swarm.UpdateStateRollbackCompleted:
		r.Kind = api.RolloutRollback
	}
	switch status.State {
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		r.Phase, r.Result = api.RolloutPaused, api.RolloutFailed
	case swarm.UpdateStateCompleted, swarm.UpdateStateRollbackCompleted:
		r.Phase, r.Result = api.RolloutFinished, api.RolloutSucceeded
	default:
		r.Phase = api.RolloutRunning
	}
	switch r.Reason.Code {
	case api.ReasonBeforeRunning:
		r.Phase = api.RolloutWaiting
	case api.ReasonServiceStopping, api.ReasonServiceStopped:
		r.Kind = api.RolloutStop
	case api.ReasonServiceStarting, api.ReasonServiceStarted:
		r.Kind = api.RolloutStart
	case api.ReasonCanaryEnded:
		r.Kind, r.Result = api.RolloutCanary, api.RolloutAborted
	}
	s.SetRollouts(api.Rollouts{r})
	if r.Kind == api.RolloutRollback && s.Previous != nil && len(s.RolledBackImages) == 0 { // Release 0.3.0 has no such list.
		s.RolledBackImages = rolledback.AfterChange(nil, s.Previous, &s.Spec, true)
	}
	return true
}

// remarkOf returns the end of a status message that says that the update waits for a node, or for nodes to come back.
func remarkOf(message string) string {
	if i := strings.Index(message, "; it waits for a node: "); i >= 0 {
		return message[i:]
	}
	last := message[max(0, strings.LastIndex(message, "; ")):]
	if last == "; 1 task is updated when its node is back" || strings.HasSuffix(last, " tasks are updated when their nodes are back") {
		return last
	}
	return ""
}

// keyCredentials assigns the only credentials that early releases store to the registry of the service's image.
func keyCredentials(s *api.Service) bool {
	container := s.Spec.TaskTemplate.ContainerSpec
	if s.RegistryAuths != nil || s.RegistryAuth.IsZero() || container == nil || api.ImageHost(container.Image) == "" {
		return false
	}
	s.RegistryAuths = map[string]secret.Value{api.ImageHost(container.Image): s.RegistryAuth}
	return true
}
