package releases

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// OrderOf returns a copy of the order of a stack's deployments. If no deployment of the stack has got a number, it
// returns a new object, and false.
func OrderOf(v *store.View, stack string) (order *api.DeploymentOrder, isStored bool) {
	if stored, ok := v.DeploymentOrders.One(store.ByName, stack); ok {
		return new(*stored), true
	}
	return &api.DeploymentOrder{Meta: api.Meta{ID: api.NewID()}, Stack: stack}, false
}
