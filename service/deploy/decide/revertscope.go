package decide

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// Revert has the facts that decide what the revert of a failed deployment covers.
type Revert struct {
	Stack string
	// DeploymentID, Checkpoint and After, the dependencies of each service, are those of the failed deployment.
	DeploymentID string
	Checkpoint   *Checkpoint
	After        map[string][]api.Dependency
	// Deployed has the services of the failed deployment, with their builds. HadSucceeded is set if it has failed only later.
	Deployed     []compose.Service
	HadSucceeded bool
	// Whole is the rollback of the whole stack to the target release.
	Whole api.Rollback
	// Services are those that the stack has now. Observed has those that the deployment has changed, by name.
	Services []api.ServiceWithReason
	Observed map[string]health.Observation
}

// RevertScope is the part of a rollback that reverts one deployment.
type RevertScope struct {
	api.Rollback
	// Untouched names the existing services that the rollback leaves as they are, and does not wait for.
	Untouched []string
	// After has the dependencies of the restored services, including those on untouched services.
	After map[string][]api.Dependency
	// Notes tell the user why changed services stay.
	Notes []string
}

// IsEmpty reports whether there is nothing to revert.
func (s RevertScope) IsEmpty() bool { return len(s.Services)+len(s.Remove)+len(s.Files) == 0 }

// Scope reduces the rollback of the whole stack to what the failed deployment has changed, and what can safely return.
func (r Revert) Scope() RevertScope {
	kept, notes := r.keptServices()
	scope := RevertScope{Rollback: api.Rollback{To: r.Whole.To, Networks: r.Whole.Networks}, After: map[string][]api.Dependency{}, Notes: notes}
	scope.Remove = slices.DeleteFunc(slices.Clone(r.Whole.Remove), func(name string) bool { return !r.isReverted(name, kept) })
	scope.Files = slices.DeleteFunc(slices.Clone(r.Whole.Files), func(f api.ReleasedFile) bool {
		return f.Kind != api.KindStackVariables && !r.Checkpoint.IsChanged(f.Kind, f.Name)
	})
	for _, s := range r.Whole.Services {
		name := s.Spec.Name
		i := slices.IndexFunc(r.Services, func(now api.ServiceWithReason) bool { return now.Spec.Name == name })
		exists := i >= 0
		if !r.isReverted(name, kept) || !exists && r.Checkpoint.wasRemovedByUser(name) {
			continue
		}
		scope.After[name] = s.After
		if s.Changes || exists && r.wasRestored(r.Services[i]) {
			scope.Services = append(scope.Services, s)
		}
	}
	for _, s := range r.Services {
		isRestored := slices.ContainsFunc(scope.Services, func(other api.RollbackService) bool { return other.Spec.Name == s.Spec.Name })
		if !isRestored && !slices.Contains(scope.Remove, s.Spec.Name) {
			scope.Untouched = append(scope.Untouched, s.Spec.Name)
		}
	}
	return scope
}

func (r Revert) isReverted(service string, kept []string) bool {
	return r.Checkpoint.IsChanged(api.KindService, service) && !slices.Contains(kept, service)
}

// wasRestored reports whether an earlier run of the revert has restored a service.
func (r Revert) wasRestored(s api.ServiceWithReason) bool {
	return r.Observed[s.Spec.Name].Rollouts.FromRelease(r.DeploymentID+api.RevertSuffix) != nil
}

// keptServices names the changed services that the revert leaves as they are, and says why.
func (r Revert) keptServices() (kept, notes []string) {
	kept = slices.Clone(r.Checkpoint.Target.Keep)
	for _, s := range r.Services {
		name := s.Spec.Name
		seen, isChanged := r.Observed[name]
		if !isChanged {
			continue
		}
		if slices.ContainsFunc(seen.Tasks, func(t swarm.Task) bool { return seen.Task(t).WorksOnData() }) {
			notes = append(notes, fmt.Sprintf("service %s was stopped while it may have been converting its data: "+
				"'shoal stack rollback --with-data %s' returns to the restore point", name, r.Stack))
		}
		// With its old spec, the job would run a second time in the next deployment.
		if health.JobCompleted(seen) && !r.wasRestored(s) && revertsJob(r.Whole, name) {
			kept = append(kept, name)
			notes = append(notes, fmt.Sprintf("job %s was not rolled back, because it has already completed", name))
		}
		if older := earlierWriters(&s.Spec, r.Whole); len(older) > 0 && r.staysOnItsData(&s.Spec) {
			kept = append(append(kept, name), older...)
			notes = append(notes, fmt.Sprintf("service %s was not rolled back, because its new image has already run on its data: "+
				"if the earlier image can read that data, run 'shoal stack rollback --to %d %s'", name, r.Whole.To.Number, r.Stack))
		}
	}
	for i := 0; i < len(kept); i++ { // The list grows, because a service that stays has dependencies, too.
		for _, needed := range r.After[kept[i]] {
			if name := needed.Service; r.isReverted(name, kept) && isAddedSince(r.Whole, name) {
				kept = append(kept, name)
				notes = append(notes, fmt.Sprintf("service %s was not removed, because %s depends on it", name, kept[i]))
			}
		}
	}
	return kept, notes
}

// isAddedSince reports whether a rollback removes a service without creating it again.
func isAddedSince(rollback api.Rollback, name string) bool {
	isNamed := func(s api.RollbackService) bool { return s.Spec.Name == name }
	return slices.Contains(rollback.Remove, name) && !slices.ContainsFunc(rollback.Services, isNamed)
}

// revertsJob reports whether a rollback removes a job, or gives it an earlier spec. It is false if the rollback replaces the
// job with a service that keeps running.
func revertsJob(rollback api.Rollback, name string) bool {
	for _, s := range rollback.Services {
		if s.Spec.Name == name {
			return s.Changes && api.Job(s.Spec.Mode)
		}
	}
	return slices.Contains(rollback.Remove, name)
}
