package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/health"
)

// RevertPolicy says which failures revert a deployment.
type RevertPolicy struct {
	// IsForced is set if the failure actions of the services do not count.
	IsForced bool
	// NoFailureAction is as in api.ComposeSources.
	NoFailureAction []string
}

// Reverts reports whether a deployment is reverted if the service with this spec fails.
func (p RevertPolicy) Reverts(failed *swarm.ServiceSpec) bool {
	if p.IsForced || failed.UpdateConfig == nil {
		return true
	}
	if failed.UpdateConfig.FailureAction == swarm.UpdateFailureActionPause {
		return slices.Contains(p.NoFailureAction, failed.Name)
	}
	return failed.UpdateConfig.FailureAction != swarm.UpdateFailureActionContinue
}

// RevertAdvice is what the services of a failed deployment say about reverting it.
type RevertAdvice struct {
	IsUnwanted bool
	// Keep names services that must stay, because their tasks show that they have left new data half-initialized.
	Keep []string
	// Next replaces the user's next step after a revert.
	Next string
}

// AdviseRevert returns the advice for a deployment that has failed. The caller sets Next.
func (p *Progress) AdviseRevert(policy RevertPolicy) (advice RevertAdvice) {
	isCause := len(p.Pending) > 0
	for _, f := range p.Followers {
		// A service that was broken before is no reason to revert. The deployment may even be the first step of the fix.
		if f.Result == health.Succeeded || !f.Changed() && !p.rechecked[f] {
			continue
		}
		isCause = true
		advice.IsUnwanted = advice.IsUnwanted || !policy.Reverts(&f.Service.Spec)
		if f.nextStep != "" {
			advice.Keep = append(advice.Keep, f.Service.Spec.Name)
		}
	}
	advice.IsUnwanted = advice.IsUnwanted || !isCause
	return advice
}

// RevertTarget says what the revert of a failed deployment does. Release is 0 if there is no revert.
type RevertTarget struct {
	Release uint64 `json:",omitempty"`
	// IsWholeStack is set if the deployment has superseded an unfinished one, whose changes must be reverted, too.
	IsWholeStack bool     `json:",omitempty"`
	Keep         []string `json:",omitempty"`
	Next         string   `json:",omitempty"`
}
