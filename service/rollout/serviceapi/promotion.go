package serviceapi

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Promote applies the changes of a canary to its stable service. Changes that were made to the stable service
// since the canary was started are kept.
func Promote(ctx context.Context, c *control.Control, ref, canary string) error {
	return changeService(ctx, c, &change{ref: ref, promotes: canary, anyVersion: true})
}

// promotion returns the spec of a stable service with the changes of its canary applied, in the form in which
// a client would send the spec.
func promotion(c *control.Control, v *store.View, stable *api.Service, ch *change) (swarm.ServiceSpec, error) {
	canary, err := control.FindService(c.Sees(v), ch.promotes)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	if canary.Spec.Labels[api.CanaryOfLabel] != stable.Spec.Name {
		return swarm.ServiceSpec{}, control.Invalid("service %s is not a canary of %s: it has no label %s", canary.Spec.Name, stable.Spec.Name, api.CanaryOfLabel)
	}
	if canary.Hold != nil {
		return swarm.ServiceSpec{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the %s of canary %s has not succeeded: see 'shoal explain %[2]s', or remove the canary with --abort", api.BeforeLabel, canary.Spec.Name))
	}
	if err := ch.answers.keepFor(stable, canary); err != nil {
		return swarm.ServiceSpec{}, err
	}
	next, err := promoted(v, stable, canary)
	return serviceSpec(v, stable, next), err
}

// promoted returns the spec of a stable service with the changes of its canary applied. If both services
// changed the same fields, it returns an error that names the conflicting fields.
func promoted(v *store.View, stable, canary *api.Service) (swarm.ServiceSpec, error) {
	base, isKnown := canaryBase(stable, canary)
	next, conflicts, err := specs.Promote(base, &stable.Spec, &canary.Spec)
	if err != nil {
		return next, fmt.Errorf("merge the changes of canary %s: %w", canary.Spec.Name, err)
	}
	if len(conflicts) > 0 {
		return next, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s and its canary %s have both changed since the canary was started: %s; "+
				"give both the same value, or remove the canary with --abort",
			stable.Spec.Name, canary.Spec.Name, strings.Join(conflicts, ", ")))
	}
	if r, ok := v.Revisions.Get(stable.Revision); isKnown || !ok || !r.CreatedAt.After(canary.CreatedAt) {
		return next, nil
	}
	// Without a base, it is unknown which of the two services has made a difference. The service keeps the labels that
	// work with any task template.
	next = specs.KeepLabels(next, &stable.Spec, func(label string) bool { return !specs.DependsOnTemplate(label) })
	tasks := specs.WorkloadOf(&next).Tasks
	hasOtherHooks := !maps.Equal(api.WithHooksOf(base.Labels, tasks.Labels), base.Labels)
	if hasOtherHooks || canary.CanaryBase == nil && !specs.Same(tasks.Template, base.Template) {
		return next, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s has changed since its canary %s was started, and the changes cannot be merged: "+
				"remove the canary with --abort, and start it again",
			stable.Spec.Name, canary.Spec.Name))
	}
	return next, nil
}

// canaryBase returns the tasks that a canary was created from. For whatever the canary has not recorded, it returns what
// the stable service has now, and isKnown is false.
func canaryBase(stable, canary *api.Service) (base specs.Tasks, isKnown bool) {
	base = specs.WorkloadOf(&stable.Spec).Tasks
	if canary.CanaryBase == nil {
		return base, false
	}
	base.Template = *canary.CanaryBase
	if canary.CanaryBaseLabels == nil {
		return base, false
	}
	base.Labels = canary.CanaryBaseLabels
	return base, true
}

// maxCanaryBase limits the size, in bytes, of the stored tasks that a canary was created from. They are written
// in the same transaction as three service specs; see MaxSpec.
const maxCanaryBase = 64 << 10

// setCanaryBase records the tasks of the stable service in a service that becomes its canary, as far as they fit.
func setCanaryBase(v *store.View, s, old *api.Service) {
	of := s.Spec.Labels[api.CanaryOfLabel]
	if old != nil && old.Spec.Labels[api.CanaryOfLabel] == of {
		return
	}
	s.CanaryBase, s.CanaryBaseLabels = nil, nil
	stable, ok := v.Services.One(store.ByName, of)
	if !ok {
		return
	}
	tasks := specs.WorkloadOf(&stable.Spec).Tasks
	if fitsIn(v, tasks.Template, maxCanaryBase) {
		s.CanaryBase = &tasks.Template
	}
	if fitsIn(v, tasks, maxCanaryBase) {
		s.CanaryBaseLabels = tasks.Labels
	}
}

// recordTrial records the start of a canary's trial in the canary, and its promotion in the stable service. promotes
// names the canary that the change promotes, if any.
func recordTrial(v *store.View, s, old *api.Service, promotes string) {
	if promotes != "" {
		if canary, err := control.FindService(v, promotes); err == nil {
			s.PromotedCanary = canary.Revision
		}
	}
	of := s.Spec.Labels[api.CanaryOfLabel]
	if old != nil && old.Revision == s.Revision && old.Spec.Labels[api.CanaryOfLabel] == of {
		return
	}
	s.CanaryBaseRollout = ""
	if stable, ok := v.Services.One(store.ByName, of); ok {
		s.CanaryBaseRollout = stable.Rollout().ID
	}
}
