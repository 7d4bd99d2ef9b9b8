package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
	"shoal/service/rules/writers"
)

// revertScope is the part of a rollback that reverts one deployment.
type revertScope struct {
	api.Rollback
	// untouched names the existing services that the rollback leaves as they are, and does not wait for.
	untouched []string
	// after has the dependencies of the restored services, including those on untouched services.
	after map[string][]api.Dependency
	notes []string
}

func (s revertScope) isEmpty() bool { return len(s.Services)+len(s.Remove)+len(s.Files) == 0 }

// scopeOfRevert reduces the rollback of a whole stack to what the failed deployment has changed. after has the dependencies
// of that deployment's services.
func (d *execution) scopeOfRevert(ctx context.Context, whole api.Rollback, target revertTarget, after map[string][]api.Dependency) (revertScope, error) {
	services, err := d.cluster.ServicesWithReasons(ctx, StackFilter(d.stack.Name))
	if err != nil {
		return revertScope{}, err
	}
	isChanged := func(kind api.Kind, name string) bool {
		return target.IsWholeStack || slices.Contains(d.checkpoint.Deployment.Changing, objectKey(kind, name))
	}
	scope := revertScope{Rollback: api.Rollback{To: whole.To, Networks: whole.Networks}, after: map[string][]api.Dependency{}}
	kept, restored := slices.Clone(target.Keep), map[string]bool{}
	var fellBack []swarm.ServiceSpec // the services that their own failure action has returned to the earlier release
	for _, s := range services {
		if hasFallenBack(s.RecentRollouts(), strings.TrimSuffix(d.id, api.RevertSuffix)) {
			fellBack = append(fellBack, s.Spec)
		}
	}
	for _, s := range services {
		name := s.Spec.Name
		restored[name] = s.RecentRollouts().FromRelease(d.id) != nil // An earlier run has restored the service.
		var older []string
		if !sharesAllData(&s.Spec, fellBack) {
			older = earlierWriters(&s.Spec, whole)
		}
		isNewJob := api.Job(s.Spec.Mode) && !restored[name] && revertsJob(whole, name)
		if len(older) == 0 && !isNewJob || !isChanged(api.KindService, name) {
			continue
		}
		seen, err := Observe(ctx, d.cluster, s.ID)
		if err != nil {
			return revertScope{}, err
		}
		if isNewJob {
			// With its old spec, the job would run a second time in the next deployment.
			if health.JobCompleted(seen) {
				kept = append(kept, name)
				scope.notes = append(scope.notes, fmt.Sprintf("job %s was not rolled back, because it has already completed", name))
			}
			continue
		}
		image := s.Spec.TaskTemplate.ContainerSpec.Image
		if slices.ContainsFunc(seen.Tasks, func(t swarm.Task) bool { return mayHaveRun(t, image) }) {
			kept = append(append(kept, name), older...)
			scope.notes = append(scope.notes, fmt.Sprintf("service %s was not rolled back, because its new image has already run on its data: "+
				"if the earlier image can read that data, run 'shoal stack rollback --to %d %s'", name, whole.To.Number, d.stack.Name))
		}
	}
	isReverted := func(name string) bool { return isChanged(api.KindService, name) && !slices.Contains(kept, name) }
	for i := 0; i < len(kept); i++ { // The list grows, because a service that stays has dependencies, too.
		for _, needed := range after[kept[i]] {
			if name := needed.Service; isReverted(name) && isAddedSince(whole, name) {
				kept = append(kept, name)
				scope.notes = append(scope.notes, fmt.Sprintf("service %s was not removed, because %s depends on it", name, kept[i]))
			}
		}
	}
	scope.Remove = slices.DeleteFunc(slices.Clone(whole.Remove), func(name string) bool { return !isReverted(name) })
	scope.Files = slices.DeleteFunc(slices.Clone(whole.Files), func(f api.ReleasedFile) bool {
		return f.Kind != api.KindStackVariables && !isChanged(f.Kind, f.Name)
	})
	for _, s := range whole.Services {
		exists := slices.ContainsFunc(services, func(now api.ServiceWithReason) bool { return now.Spec.Name == s.Spec.Name })
		if !exists && d.checkpoint.wasRemovedByUser(s.Spec.Name) {
			continue
		}
		if name := s.Spec.Name; isReverted(name) {
			scope.after[name] = s.After
			if s.Changes || restored[name] {
				scope.Services = append(scope.Services, s)
			}
		}
	}
	for _, s := range services {
		isRestored := slices.ContainsFunc(scope.Services, func(r api.RollbackService) bool { return r.Spec.Name == s.Spec.Name })
		if !isRestored && !slices.Contains(scope.Remove, s.Spec.Name) {
			scope.untouched = append(scope.untouched, s.Spec.Name)
		}
	}
	return scope, nil
}

// wasStackRemoved reports whether a user has removed all services during the deployment. "docker stack rm" does that
// without superseding the deployment.
func (d *execution) wasStackRemoved(ctx context.Context) (bool, error) {
	services, err := d.cluster.ServicesWithReasons(ctx, StackFilter(d.stack.Name))
	if err != nil {
		return false, err
	}
	return len(services) == 0 && slices.ContainsFunc(d.checkpoint.Deployment.Staying, d.checkpoint.wasRemovedByUser), nil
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
