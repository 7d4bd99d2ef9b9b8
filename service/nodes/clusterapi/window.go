package clusterapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// checkMaintenanceWindow rejects a new maintenance window if the caller may not reboot nodes.
func checkMaintenanceWindow(c *control.Control, was, is *swarm.Spec) error {
	value := is.Labels[api.MaintenanceWindowLabel]
	if value == "" || value == was.Labels[api.MaintenanceWindowLabel] {
		return nil
	}
	return c.MayEverything()
}
