package clusterapi

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
)

// checkMaintenanceWindow rejects a new maintenance window if the caller may not reboot nodes, or if a manager would
// ignore the window.
func checkMaintenanceWindow(c *control.Control, v *store.View, was, is *swarm.Spec) error {
	value := is.Labels[api.MaintenanceWindowLabel]
	if value == "" || value == was.Labels[api.MaintenanceWindowLabel] {
		return nil
	}
	if n := control.ManagerWithout(v, api.FeatureMaintenance); n != nil {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"--maintenance-window %q: manager %s runs an older version of shoal: upgrade that manager first",
			value, control.NodeName(v, n.ID)))
	}
	return c.MayEverything()
}
