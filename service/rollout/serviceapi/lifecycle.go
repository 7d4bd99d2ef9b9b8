package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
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
	return nil
}
