package daemon

import (
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Checks returns the validation functions that a client needs to plan the import of another cluster before
// any shoal daemon is running.
func Checks() ObjectChecks {
	return ObjectChecks{
		Service: serviceapi.CheckService, Network: serviceapi.CheckNetwork, Secret: serviceapi.CheckSecret, Config: serviceapi.CheckConfig,
		Cluster: serviceapi.CheckCluster, Together: serviceapi.CheckTogether, Token: membership.Machine{}.TokenRole,
		WireGuard: checkUnderlay,
	}
}
