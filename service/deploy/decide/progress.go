package decide

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// Progress is how far a deployment has come with its services.
type Progress struct {
	// Pending has the steps that were not taken yet, and Followers has one entry for each of the others.
	Pending   []Step
	Followers []*Follower
	// rechecked is nil until the unchanged services are checked again after the changed ones. It then has those that ran.
	rechecked map[*Follower]bool
}

// NewProgress returns the progress of a deployment of a stack before its first step.
func NewProgress(stack string, steps []Step) Progress {
	return Progress{Pending: waitForCommands(withoutGroupWaits(stack, steps))}
}

// TakeNext removes the first pending step whose dependencies are met, and returns it. It reports false if there is none.
func (p *Progress) TakeNext() (Step, bool) {
	i := slices.IndexFunc(p.Pending, p.ready)
	if i < 0 {
		return Step{}, false
	}
	step := p.Pending[i]
	p.Pending = slices.Delete(p.Pending, i, i+1)
	return step, true
}

// HasNext reports whether TakeNext would return a step.
func (p *Progress) HasNext() bool { return slices.ContainsFunc(p.Pending, p.ready) }

func (p *Progress) ready(step Step) bool {
	return !slices.ContainsFunc(step.Service.After, func(d compose.Dependency) bool { return !p.Satisfied(d) })
}

// Satisfied reports whether a dependency is met.
func (p *Progress) Satisfied(d compose.Dependency) bool {
	i := slices.IndexFunc(p.Followers, func(f *Follower) bool { return f.Service.Key == d.Key })
	return i >= 0 && p.Followers[i].meets(d)
}

// Finished reports whether there is nothing left to wait for: every deployed service has converged or failed,
// and all pending services depend on a failed service.
func (p *Progress) Finished() bool {
	if slices.ContainsFunc(p.Followers, func(f *Follower) bool { return !f.Done() }) {
		return false
	}
	return !p.HasNext()
}

// Recheck makes the deployment look at the unchanged services once more, because the update of another service may have
// broken them. It reports whether there is such a service.
func (p *Progress) Recheck() (again bool) {
	if p.rechecked != nil || !slices.ContainsFunc(p.Followers, (*Follower).Changed) {
		return false
	}
	p.rechecked = map[*Follower]bool{}
	for _, f := range p.Followers {
		if !f.Changed() && f.Result == health.Succeeded && !api.Job(f.Service.Spec.Mode) {
			f.Result, again = health.Pending, true
			p.rechecked[f] = true
			// The service was not observed while its dependencies were restarting.
			wasRestarted := func(d *Follower) bool { return d.Changed() && !api.Job(d.Service.Spec.Mode) }
			if f.early == noEarlyFailure && slices.ContainsFunc(p.dependenciesOf(f), wasRestarted) {
				f.early = failedEarly
			}
		}
	}
	return again
}

// Waiting returns the names of the services that were not written yet.
func (p *Progress) Waiting() []string {
	var names []string
	for _, step := range p.Pending {
		names = append(names, step.Service.Spec.Name)
	}
	return names
}

// HasFailed reports whether the deployment has seen the service of a condition end without meeting the condition.
func (p *Progress) HasFailed(d compose.Dependency) bool {
	return slices.ContainsFunc(p.Followers, func(f *Follower) bool { return f.Service.Key == d.Key && f.Done() && !f.meets(d) })
}

// FailSidecars ends the wait for sidecars that cannot start because a member before them has failed.
func (p *Progress) FailSidecars() {
	for _, f := range p.Followers {
		if f.Done() || f.Converged || f.Service.Spec.Labels[api.SidecarOfLabel] == "" {
			continue
		}
		for _, first := range p.Followers {
			if name := first.Service.Spec.Name; first.Result == health.Failed && !first.awaitsRetry() && startsAfter(f.Service, name) {
				f.Result, f.Why = health.Failed, "its tasks start after those of "+name+", which has failed"
			}
		}
	}
}

// FollowerOf returns nil for a service that the deployment has not written.
func (p *Progress) FollowerOf(name string) *Follower {
	for _, f := range p.Followers {
		if f.Service.Spec.Name == name {
			return f
		}
	}
	return nil
}
