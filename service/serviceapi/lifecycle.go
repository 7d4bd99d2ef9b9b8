package serviceapi

import (
	"fmt"
	"maps"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
)

// validateHooks says what is wrong with a lifecycle hook. The general check of labels only says that something is.
func validateHooks(s *swarm.ServiceSpec) error {
	for _, stage := range api.LifecycleStages() {
		value, isSet := s.Labels[stage.Label()]
		if !isSet {
			continue
		}
		if _, err := stage.Parse(value); err != nil {
			return control.Invalid("label %s: %v", stage.Label(), err)
		}
	}
	if s.Labels[api.PreStartLabel] != "" && api.Exclusive(s) {
		return control.Invalid("label %s: a service with %s cannot have pre_start hooks, because the lease does not stop "+
			"their containers: run the command in the entrypoint", api.PreStartLabel, api.ExclusiveLabel)
	}
	return nil
}

// withCanaryHooks returns labels with the lifecycle hooks of a canary, which may need the canary's image.
func withCanaryHooks(v *store.View, labels map[string]string, stable, canary *api.Service) (map[string]string, error) {
	next := api.WithHooksOf(labels, canary.Spec.Labels)
	// A canary does not record which hooks its service had, so it is unknown which of the two has changed them.
	if r, ok := v.Revisions.Get(stable.Revision); ok && r.CreatedAt.After(canary.CreatedAt) && !maps.Equal(next, labels) {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s has changed since its canary %s was started, and their lifecycle hooks differ: "+
				"give both the same hooks, or remove the canary with --abort", stable.Spec.Name, canary.Spec.Name))
	}
	return next, nil
}
