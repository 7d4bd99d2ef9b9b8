package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// validateExclusive refuses an exclusive service that asks for more than one task at a time.
func validateExclusive(s *swarm.ServiceSpec) error {
	if !api.NeedsLease(s) && s.Labels[api.LeaseLabel] != "" && s.Labels[api.ExclusiveLabel] == "" {
		return control.Invalid("label %s has no effect without %s=true: add that label, or remove both", api.LeaseLabel, api.ExclusiveLabel)
	}
	if !api.HasExclusiveLabel(s) {
		return nil
	}
	if why := orchestrator.WhyConcurrent(s); why != "" {
		return control.Invalid("label %s: only one task of service %s may run at a time, but %s", api.ExclusiveLabel, s.Name, why)
	}
	return nil
}

// refuseExclusiveCanary rejects a canary for an exclusive service, because the canary is a separate service
// and would run at the same time.
func refuseExclusiveCanary(v *store.View, spec *swarm.ServiceSpec) error {
	if of := spec.Labels[api.CanaryOfLabel]; of != "" {
		if stable, ok := v.Services.One(store.ByName, of); api.HasExclusiveLabel(spec) || ok && api.HasExclusiveLabel(&stable.Spec) {
			return control.Invalid("label %s: a canary would run at the same time as service %s, but only one task may run at a "+
				"time: update %[2]s directly", api.ExclusiveLabel, of)
		}
	}
	if !api.HasExclusiveLabel(spec) {
		return nil
	}
	if canary, ok := v.Services.One(store.ByCanary, spec.Name); ok {
		return control.Invalid(
			"label %s: the canary %s is running alongside service %s: promote or remove the canary first",
			api.ExclusiveLabel,
			canary.Spec.Name,
			spec.Name,
		)
	}
	return nil
}
