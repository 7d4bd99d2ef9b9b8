package serviceapi

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
	"shoal/service/orchestrator"
)

// validateExclusive refuses an exclusive service that asks for more than one task at a time.
func validateExclusive(s *swarm.ServiceSpec) error {
	if !api.Exclusive(s) {
		if s.Labels[api.LeaseLabel] != "" && s.Labels[api.ExclusiveLabel] == "" {
			return control.Invalid("label %s has no effect without %s=true: add that label, or remove both", api.LeaseLabel, api.ExclusiveLabel)
		}
		return nil
	}
	if why := notExclusive(s); why != "" {
		if api.HAVolume(s) != "" {
			why += "; a service that only reads the volume can mount it read-only instead"
		}
		return control.Invalid("label %s: only one task of service %s may run at a time, but %s", api.ExclusiveCause(s), s.Name, why)
	}
	return nil
}

// notExclusive explains what in a spec conflicts with the exclusive label, and how to fix it. It returns ""
// if there is no conflict.
func notExclusive(s *swarm.ServiceSpec) string {
	scheduled, _ := orchestrator.CheckSchedule(s) // validateSettings reports schedule errors.
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	switch scale := s.Labels[api.AutoscaleLabel]; {
	case scheduled || api.Job(s.Mode):
		return "it is a job, and jobs get no lease: leave the label out, or use a replicated service without a schedule"
	case api.Global(s.Mode):
		return "it is global: use a replicated service with 1 replica"
	case scale != "" && scale != "0-1":
		return fmt.Sprintf("it has %s=%s: use 0-1, or leave that label out", api.AutoscaleLabel, scale)
	case s.Labels[api.AutoscaleScheduleLabel] != "":
		return fmt.Sprintf("it has %s: leave that label out", api.AutoscaleScheduleLabel)
	case api.Replicas(s.Mode) > 1:
		return fmt.Sprintf("it asks for %d replicas: use 1 or 0", api.Replicas(s.Mode))
	case startsFirst(s.UpdateConfig):
		return "its update order is start-first: use --update-order stop-first"
	case startsFirst(s.RollbackConfig):
		return "its rollback order is start-first: use --rollback-order stop-first"
	}
	return ""
}

// refuseExclusiveCanary rejects a canary for an exclusive service, because the canary is a separate service
// and would run at the same time.
func refuseExclusiveCanary(v *store.View, spec *swarm.ServiceSpec) error {
	if of := spec.Labels[api.CanaryOfLabel]; of != "" {
		if stable, ok := v.Services.One(store.ByName, of); api.Exclusive(spec) || ok && api.Exclusive(&stable.Spec) {
			return control.Invalid("label %s: a canary would run at the same time as service %s, but only one task may run at a "+
				"time: update %[2]s directly", api.ExclusiveCause(spec), of)
		}
	}
	if !api.Exclusive(spec) {
		return nil
	}
	if canary, ok := v.Services.One(store.ByCanary, spec.Name); ok {
		return control.Invalid(
			"label %s: the canary %s is running alongside service %s: promote or remove the canary first",
			api.ExclusiveCause(spec),
			canary.Spec.Name,
			spec.Name,
		)
	}
	return nil
}
