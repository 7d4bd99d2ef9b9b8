package compose

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// lenders returns the services that volumes_from names. The value is true if the volumes of the service reach a service
// outside its group, which has no task for each replica. order has each service after its dependencies.
func (c converter) lenders(order []Service) map[string]bool {
	outside := map[string]bool{}
	mainOf := func(key string) string { return cmp.Or(c.mains[key], key) }
	for _, s := range slices.Backward(order) {
		for _, ref := range volumeReferences(c.model.Services[s.Key]) {
			outside[ref.key] = outside[ref.key] || outside[s.Key] || mainOf(ref.key) != mainOf(s.Key)
		}
	}
	return outside
}

// stopGroupsFirst changes the default update order of a main service to stop-first if two tasks of a sidecar must not run
// at the same time. A new task of the main service comes with new tasks of the sidecars that share its namespaces.
func (c converter) stopGroupsFirst(out *Stack) {
	stopsFirst := map[string]bool{}
	for _, s := range out.Services {
		if api.SharesOf(s.Spec.Labels).Any() && copied(s.Spec.UpdateConfig).Order == swarm.UpdateOrderStopFirst {
			stopsFirst[c.mains[s.Key]] = true
		}
	}
	for _, s := range out.Services {
		if stopsFirst[s.Key] && s.DefaultOrder {
			s.Spec.UpdateConfig.Order, s.Spec.RollbackConfig.Order = swarm.UpdateOrderStopFirst, swarm.UpdateOrderStopFirst
		}
	}
}
