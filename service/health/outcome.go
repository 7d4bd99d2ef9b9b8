package health

import "github.com/shoal-cluster/shoal/cluster/api"

// Outcome returns the rollout that says how the rollout with an ID has ended, if newer rollouts have followed it since.
// That is the rollout itself, its rollback, or the rollout that has superseded it. Outcome returns nil if the service's
// current state decides, which includes the case that the list does not have the ID.
func Outcome(all api.Rollouts, id string) *api.Rollout {
	for l := all.From(id); len(l) > 1; l = l[1:] {
		switch r := l[0]; {
		case r.Result == api.RolloutFailed:
			r.Phase = api.RolloutPaused // This is how the rollout was before the next one began.
			return &r
		case r.Result == api.RolloutSucceeded && r.Reason.Failures == 0:
			return &r
		case r.Result == api.RolloutRolledBack && len(l) > 2 && l[1].Result != api.RolloutFailed:
			return &l[1]
		}
	}
	return nil
}

// Of returns the observation for a client that waits for the rollout with an ID. If the service has gone on to a newer
// rollout, the result has the status with which the client's rollout has ended.
func (o Observation) Of(rollout string) Observation {
	if r := Outcome(o.Rollouts, rollout); r != nil {
		o.Service.UpdateStatus, o.UpdateReason, o.past = r.UpdateStatus(), &r.Reason, true
	}
	return o
}

// wasRolledBack reports whether the rollout with an ID was rolled back.
func wasRolledBack(all api.Rollouts, id string) bool {
	l := all.From(id)
	return len(l) > 0 && l[0].Result == api.RolloutRolledBack
}
