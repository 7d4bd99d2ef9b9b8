package serviceapi

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
)

// validateExclusive refuses an exclusive service that asks for more than one task at a time.
func validateExclusive(s *swarm.ServiceSpec) error {
	if !api.Exclusive(s) {
		if s.Labels[api.LeaseLabel] != "" && s.Labels[api.ExclusiveLabel] == "" {
			return control.Invalid("label %s has no effect without %s=true: add that, or leave both out", api.LeaseLabel, api.ExclusiveLabel)
		}
		return nil
	}
	if why := notExclusive(s); why != "" {
		return control.Invalid("label %s: only one task of service %s may run at a time, but %s", api.ExclusiveLabel, s.Name, why)
	}
	return nil
}

// notExclusive returns what in a spec contradicts the label, and the remedy; "" if nothing does.
func notExclusive(s *swarm.ServiceSpec) string {
	scheduled, _ := service.CheckSchedule(s) // validateSettings reports errors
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

// refuseExclusiveCanary refuses a new version beside an exclusive service: it is a service of its own,
// and would run at the same time.
func refuseExclusiveCanary(v *store.View, spec *swarm.ServiceSpec) error {
	if of := spec.Labels[api.CanaryOfLabel]; of != "" {
		if stable, ok := v.Services.One(store.ByName, of); api.Exclusive(spec) || ok && api.Exclusive(&stable.Spec) {
			return control.Invalid("label %s: a new version would run beside service %s, and only one task may run at a time: update %[2]s itself", api.ExclusiveLabel, of)
		}
	}
	if !api.Exclusive(spec) {
		return nil
	}
	if canary, ok := v.Services.One(store.ByCanary, spec.Name); ok {
		return control.Invalid("label %s: the new version %s runs beside service %s: promote or remove it first", api.ExclusiveLabel, canary.Spec.Name, spec.Name)
	}
	return nil
}
