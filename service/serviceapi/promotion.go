package serviceapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
	"shoal/service/specs"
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
	next := api.Promoted(stable.Spec, canary.Spec)
	var err error
	if next.Labels, err = withCanaryHooks(v, next.Labels, stable, canary); err != nil {
		return next, err
	}
	if canary.CanaryBase == nil {
		r, ok := v.Revisions.Get(stable.Revision)
		if ok && r.CreatedAt.After(canary.CreatedAt) && !specs.Same(next, stable.Spec) {
			return next, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"service %s has changed since its canary %s was started, and the changes cannot be merged: "+
					"remove the canary with --abort, and start it again",
				stable.Spec.Name, canary.Spec.Name))
		}
		return next, nil
	}
	base := api.Promoted(stable.Spec, swarm.ServiceSpec{TaskTemplate: *canary.CanaryBase})
	merged, conflicts, err := specs.Merge(&base.TaskTemplate, &next.TaskTemplate, &stable.Spec.TaskTemplate)
	if err == nil && len(conflicts) > 0 {
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s and its canary %s have both changed since the canary was started: %s; "+
				"give both the same value, or remove the canary with --abort",
			stable.Spec.Name, canary.Spec.Name, strings.Join(conflicts, ", ")))
	}
	next.TaskTemplate = merged
	return next, err
}

// maxCanaryBase limits the size, in bytes, of the stored task spec that a canary was created from. That task
// spec is written in the same transaction as three service specs; see MaxSpec.
const maxCanaryBase = 64 << 10

// canaryBase returns the task spec of the stable service that a canary was created from. It returns nil if
// that task spec is unknown or too large.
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
