package control

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// RequireSettings returns an error if labels have a new value for a setting that needs a higher cluster version. known
// is one of the lists that api.NewestSetting takes. A value that is already in old stays allowed, so that an older node that
// has joined since does not block other changes.
func RequireSettings(v *store.View, known []api.Setting, labels, old map[string]string) error {
	changed := map[string]string{}
	for name, value := range labels {
		if had, ok := old[name]; !ok || value != had {
			changed[name] = value
		}
	}
	newest := api.NewestSetting(known, changed)
	return v.RequireVersion(newest.Since, newest.Name())
}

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
