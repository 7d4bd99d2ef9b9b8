package specs

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// RolledBack returns the spec that a service has after a rollback from its present spec to an earlier one. Every kind
// of rollback uses it. A rollback neither stops nor starts a service, and does not revert the autoscaler's changes.
func RolledBack(earlier swarm.ServiceSpec, present *swarm.ServiceSpec, now time.Time) swarm.ServiceSpec {
	earlier.Labels = api.KeepStopped(earlier.Labels, present.Labels)
	// The label belongs to the stop. A running service with the label would show the maintenance page for good.
	if id, isRestoring := present.Labels[api.RestoringDataLabel]; isRestoring {
		earlier.Labels[api.RestoringDataLabel] = id
	} else {
		delete(earlier.Labels, api.RestoringDataLabel)
	}
	return autoscale.Keep(earlier, present, now)
}
