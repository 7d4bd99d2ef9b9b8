package clusterapi

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
)

// checkLogLimits refuses a new limit for stored logs while a manager does not support it. As the leader, that manager
// would make the nodes return to the defaults.
func checkLogLimits(v *store.View, was, is *swarm.Spec) error {
	for _, label := range api.LogLimitLabels() {
		value := is.Labels[label]
		if value == "" || value == was.Labels[label] {
			continue
		}
		if n := control.ManagerWithout(v, api.FeatureLogStore); n != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"--%s %s: manager %s runs an older version of shoal, which does not support this setting: upgrade that manager first",
				strings.TrimPrefix(label, api.SettingPrefix), value, control.NodeName(v, n.ID)))
		}
	}
	return nil
}
