package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// RollsBack reports whether a deployment is reverted if the service with this spec fails.
func RollsBack(policy api.RollbackPolicy, failed *swarm.ServiceSpec) bool {
	return policy == api.RollbackAlways || !keepsFailure(failed)
}

// keepsFailure reports whether a spec asks to leave a failed update in place.
func keepsFailure(spec *swarm.ServiceSpec) bool {
	if spec.UpdateConfig == nil {
		return false
	}
	action := spec.UpdateConfig.FailureAction
	return action == swarm.UpdateFailureActionPause || action == swarm.UpdateFailureActionContinue
}

// RollbackPolicy returns the policy for deploying a stack, which its automatic image updates inherit. These updates
// see only stored specs, in which pause may be Docker's default. So the policy says if no service has asked for it.
func RollbackPolicy(stack *compose.Stack, isForced bool) api.RollbackPolicy {
	mayKeepFailure := stack.IsPartial || slices.ContainsFunc(stack.Services, func(s compose.Service) bool { return keepsFailure(&s.Spec) })
	if mayKeepFailure && !isForced {
		return ""
	}
	return api.RollbackAlways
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
func (p *Progress) AdviseRevert(policy api.RollbackPolicy) (advice RevertAdvice) {
	isCause := len(p.Pending) > 0
	for _, f := range p.Followers {
		// A service that was broken before is no reason to revert. The deployment may even be the first step of the fix.
		if f.Result == health.Succeeded || !f.Changed() && !p.rechecked[f] {
			continue
		}
		isCause = true
		advice.IsUnwanted = advice.IsUnwanted || !RollsBack(policy, &f.Service.Spec)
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
