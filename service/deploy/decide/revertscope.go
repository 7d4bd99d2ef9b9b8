package decide

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
	"shoal/service/rules/writers"
)

// Revert has the facts that decide what the revert of a failed deployment covers.
type Revert struct {
	Stack string
	// DeploymentID, Checkpoint and After, the dependencies of each service, are those of the failed deployment.
	DeploymentID string
	Checkpoint   *Checkpoint
	After        map[string][]api.Dependency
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
	return s.RecentRollouts().FromRelease(r.DeploymentID+api.RevertSuffix) != nil
}

// keptServices names the changed services that the revert leaves as they are, and says why.
func (r Revert) keptServices() (kept, notes []string) {
	kept = slices.Clone(r.Checkpoint.Target.Keep)
	var fellBack []swarm.ServiceSpec // the services that their own failure action has returned to the earlier release
	for _, s := range r.Services {
		if hasFallenBack(s.RecentRollouts(), r.DeploymentID) {
			fellBack = append(fellBack, s.Spec)
		}
	}
	for _, s := range r.Services {
		name := s.Spec.Name
		seen, isChanged := r.Observed[name]
		if !isChanged {
			continue
		}
		// With its old spec, the job would run a second time in the next deployment.
		if health.JobCompleted(seen) && !r.wasRestored(s) && revertsJob(r.Whole, name) {
			kept = append(kept, name)
			notes = append(notes, fmt.Sprintf("job %s was not rolled back, because it has already completed", name))
		}
		older := earlierWriters(&s.Spec, r.Whole)
		hasRun := slices.ContainsFunc(seen.Tasks, func(t swarm.Task) bool { return mayHaveRun(t, s.Spec.TaskTemplate.ContainerSpec.Image) })
		if len(older) > 0 && hasRun && !sharesAllData(&s.Spec, fellBack) {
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

// earlierWriters names the services of a rollback that would run another image on the data of a current service: the
// service's own earlier version, or a service that it has replaced. A job is restored without a run, so it is never one.
func earlierWriters(current *swarm.ServiceSpec, rollback api.Rollback) (names []string) {
	if api.Job(current.Mode) || !writers.IsActive(current) {
		return nil
	}
	isNew := slices.Contains(rollback.Remove, current.Name)
	for _, s := range rollback.Services {
		isOtherImage := s.Spec.TaskTemplate.ContainerSpec.Image != current.TaskTemplate.ContainerSpec.Image
		takesItsPlace := s.Changes && !api.Job(s.Spec.Mode) && (isNew || s.Spec.Name == current.Name)
		if takesItsPlace && isOtherImage && len(writers.SharedData(&s.Spec, current)) > 0 {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}

// hasFallenBack reports whether a service has rolled back the update that a deployment requested.
func hasFallenBack(rollouts api.Rollouts, deployment string) bool {
	return slices.ContainsFunc(rollouts, func(r api.Rollout) bool { return r.Release == deployment && r.Result == api.RolloutRolledBack })
}

// sharesAllData reports whether other services write all the data of a service, too. If those services already run the
// earlier release again, holding back the service would protect nothing, and leave the application with two versions.
func sharesAllData(spec *swarm.ServiceSpec, others []swarm.ServiceSpec) bool {
	var shared []string
	for _, other := range others {
		if other.Name != spec.Name {
			shared = append(shared, writers.SharedData(spec, &other)...)
		}
	}
	return !slices.ContainsFunc(writers.SharedData(spec, spec), func(name string) bool { return !slices.Contains(shared, name) })
}

// mayHaveRun reports whether a task has started an image, or is just starting it.
func mayHaveRun(t swarm.Task, image string) bool {
	if t.Spec.ContainerSpec == nil || t.Spec.ContainerSpec.Image != image {
		return false
	}
	switch t.Status.State {
	case swarm.TaskStateStarting, swarm.TaskStateRunning, swarm.TaskStateComplete, swarm.TaskStateFailed, swarm.TaskStateOrphaned:
		return true
	case swarm.TaskStateReady:
		return t.DesiredState == swarm.TaskStateRunning
	case swarm.TaskStateShutdown:
		return t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
	}
	return false
}
