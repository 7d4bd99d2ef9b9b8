package control

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// CheckManagerVersion returns an error if a manager of the given version would be unable to read the cluster's data. remedy
// ends the error message.
func CheckManagerVersion(v *store.View, version api.ClusterVersion, remedy string) error {
	since := v.DataVersion()
	if version >= since {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"the swarm has data in a newer format, which managers before shoal %s do not support: %s", since, remedy))
}
