package serviceapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/specs"
)

// Promote gives a service what its new version has changed. What others changed on the
// service since that was started stays.
func Promote(ctx context.Context, c *control.Control, ref, canary string) error {
	return changeService(ctx, c, &change{ref: ref, promotes: canary, anyVersion: true})
}

// promotion returns the spec of a service with the changes of its new version, as a client would send it.
func promotion(c *control.Control, v *store.View, stable *api.Service, ch *change) (swarm.ServiceSpec, error) {
	canary, err := control.FindService(c.Sees(v), ch.promotes)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	if canary.Spec.Labels[api.CanaryOfLabel] != stable.Spec.Name {
		return swarm.ServiceSpec{}, control.Invalid("service %s is no new version of %s: it has no label %s", canary.Spec.Name, stable.Spec.Name, api.CanaryOfLabel)
	}
	if canary.Hold != nil {
		return swarm.ServiceSpec{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the %s of new version %s has not succeeded: see 'shoal explain %[2]s', or end it with --abort", api.BeforeLabel, canary.Spec.Name))
	}
	if err := ch.answers.keepFor(stable, canary); err != nil {
		return swarm.ServiceSpec{}, err
	}
	next, err := promoted(v, stable, canary)
	return serviceSpec(v, stable, next), err
}

// promoted returns the spec of a service with the changes of its new version, or an error that names
// what both have changed.
func promoted(v *store.View, stable, canary *api.Service) (swarm.ServiceSpec, error) {
	next := api.Promoted(stable.Spec, canary.Spec)
	if canary.CanaryBase == nil {
		r, ok := v.Revisions.Get(stable.Revision)
		if ok && r.CreatedAt.After(canary.CreatedAt) && !specs.Same(next, stable.Spec) {
			return next, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"service %s has changed since its new version %s was started, and it is not known which of the two changed what: end the new version with --abort, and start it again",
				stable.Spec.Name, canary.Spec.Name))
		}
		return next, nil
	}
	base := api.Promoted(stable.Spec, swarm.ServiceSpec{TaskTemplate: *canary.CanaryBase})
	merged, conflicts, err := specs.Merge(&base.TaskTemplate, &next.TaskTemplate, &stable.Spec.TaskTemplate)
	if err == nil && len(conflicts) > 0 {
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s and its new version %s have both changed since that was started: %s; give both the same value, or end the new version with --abort",
			stable.Spec.Name, canary.Spec.Name, strings.Join(conflicts, ", ")))
	}
	next.TaskTemplate = merged
	return next, err
}

// maxCanaryBase limits what is stored of the tasks that a new version was made from, in bytes: it
// shares a transaction with three specs, see MaxSpec.
const maxCanaryBase = 64 << 10

// canaryBase returns the tasks that a new version was made from; nil if they are unknown, or too large.
func canaryBase(v *store.View, s, old *api.Service) *swarm.TaskSpec {
	of := s.Spec.Labels[api.CanaryOfLabel]
	if old != nil && old.Spec.Labels[api.CanaryOfLabel] == of {
		return old.CanaryBase
	}
	stable, ok := v.Services.One(store.ByName, of)
	if !ok {
		return nil
	}
	if raw, err := json.Marshal(&stable.Spec.TaskTemplate); err != nil || len(raw) > maxCanaryBase {
		return nil
	}
	return &stable.Spec.TaskTemplate
}
