package decide

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// A revert should leave one version of an app. But an old image often cannot read data that a new image has upgraded, so
// this file decides which services keep their new images.

// staysOnItsData reports whether a service keeps a new image that has taken over the data of an earlier image.
func (r Revert) staysOnItsData(spec *swarm.ServiceSpec) bool {
	if !r.hasSucceeded(spec) {
		return false
	}
	peers := r.sameCode(spec)
	if r.isDatabase(spec, peers) {
		return true
	}
	failed := r.servicesWith(func(other *swarm.ServiceSpec) bool { return r.hasFailed(other.Name) })
	for _, peer := range peers {
		if !r.hasSucceeded(peer) || !hasOwnData(peer, failed) {
			return false
		}
	}
	return true
}

// isDatabase reports whether a service stores data for other programs. Such a service stays even if a helper has failed
// that runs its image or mounts its data, as a backup tool does. peers is the result of sameCode.
func (r Revert) isDatabase(spec *swarm.ServiceSpec, peers []*swarm.ServiceSpec) bool {
	isOtherProgram := func(other *swarm.ServiceSpec) bool { return !api.Job(other.Mode) && !r.isSameProgram(spec, other) }
	clients := r.servicesWith(func(other *swarm.ServiceSpec) bool { return r.dependsOn(other, spec) && isOtherProgram(other) })
	stores := r.servicesWith(func(other *swarm.ServiceSpec) bool {
		return r.dependsOn(spec, other) && isOtherProgram(other) && hasOwnData(other, nil)
	})
	isRouted := api.RoutesHTTP(spec.Labels) || api.TraefikRoutes(spec.Labels)
	// Workers run an app's image beside it. Helpers, such as a backup tool, depend on the service instead.
	hasWorkers := slices.ContainsFunc(peers, func(peer *swarm.ServiceSpec) bool { return peer.Name != spec.Name && !r.dependsOn(peer, spec) })
	isAlone := r.isAloneOnData(spec, peers)
	switch {
	case isRouted && hasWorkers:
		return false
	case len(stores) > 0 && hasWorkers: // The members of a replicated database each have their own data, and may need etcd.
		return !slices.ContainsFunc(peers, func(peer *swarm.ServiceSpec) bool { return !r.isAloneOnData(peer, peers) })
	case len(stores) > 0: // Usually, this is an app that keeps its records in another service.
		return len(clients) > 0 && !isRouted && !isBuilt(spec)
	case isBuilt(spec):
		isNoProxy := func(client *swarm.ServiceSpec) bool { return isBuilt(client) || !health.IsServer(*client) }
		return len(clients) > 0 && isAlone || slices.ContainsFunc(clients, isNoProxy)
	}
	return len(clients) > 0 || isAlone // Many files have no depends_on.
}

func isBuilt(spec *swarm.ServiceSpec) bool { return spec.Labels[api.BuildInputsLabel] != "" }

// isAloneOnData reports whether a service has data that its peers do not write, apart from helpers that depend on it.
func (r Revert) isAloneOnData(spec *swarm.ServiceSpec, peers []*swarm.ServiceSpec) bool {
	return hasOwnData(spec, slices.DeleteFunc(slices.Clone(peers), func(peer *swarm.ServiceSpec) bool {
		return peer.Name == spec.Name || r.dependsOn(peer, spec)
	}))
}

// isSameProgram is like SameCode, but tells two Dockerfiles in one build context apart.
func (r Revert) isSameProgram(spec, other *swarm.ServiceSpec) bool {
	a, b := r.deployed(spec), r.deployed(other)
	return SameCode(a, b) && (a.Build == nil || b.Build == nil || a.Build.File == b.Build.File)
}

// hasOwnData reports whether a service writes data that none of some services writes.
func hasOwnData(spec *swarm.ServiceSpec, others []*swarm.ServiceSpec) bool {
	var shared []string
	for _, other := range others {
		shared = append(shared, writers.SharedData(spec, other)...)
	}
	return slices.ContainsFunc(writers.SharedData(spec, spec), func(name string) bool { return !slices.Contains(shared, name) })
}

// hasSucceeded reports whether a service has another image than in the target release, and that image has become ready.
func (r Revert) hasSucceeded(spec *swarm.ServiceSpec) bool {
	image := specs.ImageOf(spec)
	if earlier := r.released(spec.Name); earlier != nil && specs.ImageOf(&earlier.Spec) == image {
		return false
	}
	o := r.Observed[spec.Name]
	// The image may be from a superseded deployment, and only a later change of its settings may have failed.
	rollouts := o.Rollouts[max(0, len(o.Rollouts)-1):]
	if previous := o.Service.PreviousSpec; previous != nil && specs.ImageOf(previous) == image {
		rollouts = o.Rollouts[max(0, len(o.Rollouts)-2):]
	}
	isComplete := func(rollout api.Rollout) bool {
		return rollout.Result == api.RolloutSucceeded && rollout.Reason.Failures == 0
	}
	isReady := func(t swarm.Task) bool { return o.Task(t).Serves() && t.Labels[api.OneOffLabel] == "" }
	return r.HadSucceeded || slices.ContainsFunc(rollouts, isComplete) || !r.hasFailed(spec.Name) && slices.ContainsFunc(o.Tasks, isReady)
}

func (r Revert) hasFailed(service string) bool {
	failure := cmp.Or(r.Checkpoint.Failure, &api.DeploymentError{})
	return slices.ContainsFunc(failure.Services, func(s api.FailedService) bool { return s.Name == service })
}

// sameCode returns a service, and the changed services of the target release that run its image or build. Jobs do not
// count, because a revert does not run them.
func (r Revert) sameCode(spec *swarm.ServiceSpec) []*swarm.ServiceSpec {
	return r.servicesWith(func(other *swarm.ServiceSpec) bool {
		isRestored := r.released(other.Name) != nil && r.Checkpoint.IsChanged(api.KindService, other.Name)
		runs := !api.Job(other.Mode) && writers.IsActive(other)
		return other.Name == spec.Name || isRestored && runs && r.isSameProgram(spec, other)
	})
}

// deployed returns a service as the failed deployment has wanted it.
func (r Revert) deployed(spec *swarm.ServiceSpec) *compose.Service {
	if i := slices.IndexFunc(r.Deployed, func(s compose.Service) bool { return s.Spec.Name == spec.Name }); i >= 0 {
		return &r.Deployed[i]
	}
	return &compose.Service{Spec: *spec}
}

// released returns a service as the target release has it, or nil.
func (r Revert) released(name string) *api.RollbackService {
	if i := slices.IndexFunc(r.Whole.Services, func(s api.RollbackService) bool { return s.Spec.Name == name }); i >= 0 {
		return &r.Whole.Services[i]
	}
	return nil
}

func (r Revert) dependsOn(spec, dependency *swarm.ServiceSpec) bool {
	after := slices.Concat(r.After[spec.Name], cmp.Or(r.released(spec.Name), &api.RollbackService{}).After)
	return slices.ContainsFunc(after, func(d api.Dependency) bool { return d.Service == dependency.Name })
}

func (r Revert) servicesWith(isSelected func(*swarm.ServiceSpec) bool) (found []*swarm.ServiceSpec) {
	for i := range r.Services {
		if spec := &r.Services[i].Spec; isSelected(spec) {
			found = append(found, spec)
		}
	}
	return found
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
