package planner

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/rules/pointneeds"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// RunsMigration reports whether a deployment runs a pre-update command, or a job without a schedule.
func (p *Plan) RunsMigration() bool {
	return p.Release == 0 && slices.ContainsFunc(p.Operations, func(op Operation) bool {
		return p.mayStartTasks(op) && (observe.IsJobWithoutSchedule(op.Service.Spec) || decide.HasCommand(op.Service) && p.startsCommand(op))
	})
}

func (p *Plan) mayStartTasks(op Operation) bool {
	return op.Service != nil && op.Verb.Changes() && !IsDormant(op.Service.Spec) && !p.keepsRun(op)
}

// keepsRun reports whether the dry run has shown that a changed job does not run again, as after a new setting of its volume.
func (p *Plan) keepsRun(op Operation) bool {
	return observe.IsJobWithoutSchedule(op.Service.Spec) && slices.ContainsFunc(p.Changes, func(c api.PlannedChange) bool {
		isInPlace := c.Kind == string(api.KindService) && c.Name == op.Name && c.Action == InPlace && c.Preview != nil
		return isInPlace && len(c.Preview.Nodes) == 0 && c.Preview.Waiting == 0 && !p.startsCommand(op)
	})
}

// startsCommand reports whether a change runs the pre-update command of its service, which scaling does not, for example.
// A change without a dry run is a new image.
func (p *Plan) startsCommand(op Operation) bool {
	i := slices.IndexFunc(p.Changes, func(c api.PlannedChange) bool { return c.Kind == string(api.KindService) && c.Name == op.Name })
	if i < 0 || p.Changes[i].Preview == nil {
		return true
	}
	return slices.ContainsFunc(p.Changes[i].Preview.CodedWarnings, func(n api.Note) bool { return n.Code == api.ReasonBeforeCommand })
}

// MayChangeData reports whether a plan runs a migration or brings another image to the data, because the start of another
// version may be a migration, too. former has the specs that the stack has, or had before "down", the newest first.
func (p *Plan) MayChangeData(former []swarm.ServiceSpec) bool {
	return p.RunsMigration() || slices.ContainsFunc(p.Operations, func(op Operation) bool {
		if !p.mayStartTasks(op) {
			return false
		}
		spec := &op.Service.Spec
		if observe.IsJobWithoutSchedule(*spec) {
			return op.Verb == VerbUpdate // A rollback runs a job only to retry it.
		}
		if p.Release == 0 && decide.HasCommand(op.Service) && IsStopped(op.Had.Spec.Labels) {
			return true // The command of an earlier change may be waiting for the start.
		}
		if op.ID == "" && (IsCanary(op.Service) || p.inheritsData(spec, former)) {
			return true
		}
		return p.isOtherVersion(spec, former) || isNewWriter(spec, former)
	})
}

// IsDormant reports whether a service only exists for one-off commands, or has left its data to a replacement.
func IsDormant(spec swarm.ServiceSpec) bool { return api.IsOnlyForRun(spec.Labels) || IsReplaced(spec) }

// isOtherVersion reports whether a service changes its image, which may migrate a database over the network. A new image
// under a new name counts if another service has left the files, because that may be a rename.
func (p *Plan) isOtherVersion(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	isKnownImage, mayBeRenamed := false, false
	for _, old := range former {
		isSameImage := ImageOf(&old) == ImageOf(spec)
		if old.Name == spec.Name && !isSameImage {
			return true
		}
		if !IsDormant(old) {
			isKnownImage = isKnownImage || isSameImage
			mayBeRenamed = mayBeRenamed || !p.Stack.Defines(old.Name)
		}
	}
	return mayBeRenamed && !isKnownImage
}

// inheritsData reports whether a service shares data with another image whose service has run later, and has left the files.
// A service that returns after "down" has written its data before, but that image may have migrated the data since.
func (p *Plan) inheritsData(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	later := former
	if own := slices.IndexFunc(former, func(old swarm.ServiceSpec) bool { return old.Name == spec.Name }); own >= 0 {
		later = former[:own]
	}
	return slices.ContainsFunc(later, func(old swarm.ServiceSpec) bool {
		return !p.Stack.Defines(old.Name) && !IsDormant(old) && ImageOf(&old) != ImageOf(spec) && len(writtenByBoth(spec, &old)) > 0
	})
}

// isNewWriter reports whether a service mounts data that only other images write so far.
func isNewWriter(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	var existing, known []string
	for _, old := range former {
		shared := writtenByBoth(spec, &old)
		existing = append(existing, shared...)
		if ImageOf(&old) == ImageOf(spec) && !IsDormant(old) {
			known = append(known, shared...)
		}
	}
	return slices.ContainsFunc(existing, func(data string) bool { return !slices.Contains(known, data) })
}

// writtenByBoth is like writers.SharedData, but includes the volumes that allow several writers.
func writtenByBoth(a, b *swarm.ServiceSpec) []string {
	names := writers.SharedData(a, b)
	others := api.VolumeMounts(b.Name, b, 1)
	for _, m := range api.VolumeMounts(a.Name, a, 1) {
		if !m.ReadOnly && slices.ContainsFunc(others, func(o api.VolumeMount) bool { return o.Name == m.Name && !o.ReadOnly }) {
			names = append(names, writers.Describe(m))
		}
	}
	return names
}

// PointPolicy returns the policy for the services that a stack has after a deployment.
func PointPolicy(specs []swarm.ServiceSpec, isCompose bool) api.PointPolicy {
	for _, policy := range []api.PointPolicy{api.PointsAlways, api.PointsNever, api.PointsAuto} {
		if slices.ContainsFunc(specs, func(s swarm.ServiceSpec) bool { return s.Labels[api.RestorePointsLabel] == string(policy) }) {
			return policy
		}
	}
	if isCompose {
		return api.PointsAuto
	}
	return api.PointsNever
}

// ChangesServices reports whether a plan changes a service that does not only exist for one-off commands.
func (p *Plan) ChangesServices() bool {
	return slices.ContainsFunc(p.Operations, func(op Operation) bool {
		return op.Service != nil && op.Verb.Changes() && !api.IsOnlyForRun(op.Service.Spec.Labels)
	})
}

// MaxListedSlots limits the number of task slots whose volumes a preview environment lists. The managers already know the
// volumes of running tasks.
const MaxListedSlots = 20

// ServicesAfter returns the specs that a stack has after a plan. For a rollback, it returns the present specs, whose
// labels were chosen for the present data.
func (p *Plan) ServicesAfter() []swarm.ServiceSpec {
	if p.Release != 0 && len(p.Present) > 0 {
		return p.Present
	}
	specs := slices.DeleteFunc(slices.Clone(p.Present), func(s swarm.ServiceSpec) bool {
		return slices.ContainsFunc(p.Operations, func(op Operation) bool { return op.Kind == api.KindService && op.Name == s.Name })
	})
	for _, op := range p.Operations {
		if op.Service != nil {
			specs = append(specs, op.Service.Spec)
		}
	}
	return specs
}

// PointNeeds says which data of these services a restore point must have.
func PointNeeds(specs []swarm.ServiceSpec) map[string]api.PointNeed {
	data := pointneeds.Stack{}
	for _, spec := range specs {
		data.Add("", &spec)
	}
	return data.Needs()
}
