package control

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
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

// CheckManagerVersion returns an error if the cluster uses something that a manager of the given version would be unable
// to read, or would ignore as the leader. remedy ends the error message.
func CheckManagerVersion(v *store.View, version api.ClusterVersion, remedy string) error {
	if version >= api.CurrentVersion {
		return nil
	}
	use, since := newerUse(v, version)
	if use == "" {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("%s, which managers before shoal %s do not support: %s", use, since, remedy))
}

// newerUse describes something in the cluster that is newer than a version, and returns its first version. The
// description is "" if there is nothing newer.
func newerUse(v *store.View, version api.ClusterVersion) (use string, since api.ClusterVersion) {
	if since := v.DataVersion(); since > max(version, api.Version04) {
		return "the swarm has data in a newer format", since
	}
	if c := v.Cluster(); c != nil {
		if s := api.NewestSetting(api.ClusterSettings, c.Spec.Labels); s.Since > version {
			return "the swarm has " + s.Name(), s.Since
		}
	}
	for g := range v.GitStacks.All() {
		if len(g.WaitForChecks)+len(g.PreviewBranches) > 0 && version < api.Version06 {
			return "stack " + g.Stack + " has --wait-for-check or --preview-branches", api.Version06
		}
	}
	for service := range v.Services.All() {
		if use := orchestrator.NewerLeaseUseOf(v, service); use != "" && version < api.Version06 {
			return "service " + service.Spec.Name + " has " + use, api.Version06
		}
		for _, known := range [][]api.Setting{api.KnownSettings, api.RouteSettings} {
			if s := api.NewestSetting(known, service.Spec.Labels); s.Since > version {
				return "service " + service.Spec.Name + " has " + s.Name(), s.Since
			}
		}
	}
	return "", 0
}
