package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// A plain depends_on waits only until the dependency's container runs, because the dependency's health check may need the
// service that waits. So a service can start before its database answers. Such a failure does not count: the service gets
// another attempt when its dependencies are ready.

// earlyFailure says whether a service's failure is excused.
type earlyFailure int

const (
	noEarlyFailure earlyFailure = iota
	failedEarly                 // The service has failed while a dependency was starting, and gets another attempt.
	retryUsed                   // The service has had that attempt, or gets none.
)

// isStarting reports whether a service is on its way, but has no task that is ready yet.
func (f *Follower) isStarting() bool {
	return f.awaitsRetry() || !f.Done() && !f.Converged && !f.RollingBack() && !f.hasReadyTask && !api.Job(f.Service.Spec.Mode)
}

func (f *Follower) hasFailed() bool {
	return f.Result == health.Failed || f.Result == health.RolledBack
}

func (f *Follower) awaitsRetry() bool { return f.early == failedEarly && f.hasFailed() }

// dependenciesOf returns the services that a service depends on, directly or through others.
func (p *Progress) dependenciesOf(f *Follower) []*Follower {
	found := []*Follower{f}
	for i := 0; i < len(found); i++ {
		for _, d := range found[i].Service.After {
			j := slices.IndexFunc(p.Followers, func(other *Follower) bool { return other.Service.Key == d.Key })
			if j >= 0 && d.Condition != compose.Applied && d.Condition != Prepared && !slices.Contains(found, p.Followers[j]) {
				found = append(found, p.Followers[j])
			}
		}
	}
	return found[1:]
}

// TakeRetries evaluates the latest observations, and returns the failed services whose second attempt is due. The caller
// starts each attempt, and calls Follower.Restart.
func (p *Progress) TakeRetries() (due []*Follower) {
	for _, f := range p.Followers {
		hasTrouble := f.Failure != nil || f.RollingBack() || f.hasFailed()
		if f.early == retryUsed || !hasTrouble {
			continue
		}
		waits, isHopeless := false, false
		for _, d := range p.dependenciesOf(f) {
			waits = waits || d.isStarting() || slices.Contains(due, d)
			isHopeless = isHopeless || d.Done() && d.Result != health.Succeeded && !d.awaitsRetry() && !slices.Contains(due, d)
		}
		switch {
		case isHopeless || f.isLeftToUser():
			f.early = retryUsed
		case waits:
			f.early = failedEarly
		case f.awaitsRetry():
			f.early = retryUsed
			due = append(due, f)
		}
	}
	return due
}

// isLeftToUser reports whether a user has rolled the update back, or must resume it.
func (f *Follower) isLeftToUser() bool {
	if f.RollingBack() && f.Update.Reason.Code == api.ReasonRollbackCompleted {
		return true
	}
	config := f.Service.Spec.UpdateConfig
	isExplicit := config != nil && config.FailureAction == swarm.UpdateFailureActionPause
	return f.Update.Paused() && !f.Update.BeforeStuck() && (isExplicit || !f.Changed())
}

// Restart follows another attempt of the service.
func (f *Follower) Restart(change health.Change) {
	change.IsRetry = true
	f.Rollout = health.NewRollout(f.Service.Spec.Name, change)
	f.prepared = !HasCommand(f.Service)
}
