package orchestrator

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A service requests a home node for a volume a moment before package volumes stores that volume. In that moment, the
// tasks of the volume's other services must wait, too. Otherwise they would start on any node, without the data.

// mayFollowData reports whether data with a home node may decide where and when a service's tasks run.
func mayFollowData(v *store.View, s *api.Service) bool {
	if RequestsHomes(s) || HasData(v) {
		return true
	}
	return slices.ContainsFunc(api.VolumeMounts(s.ID, &s.Spec, 1), func(m api.VolumeMount) bool { return isHomeRequested(v, m) })
}

// isHomeRequested reports whether any service requests a home node for the volume of a mount. It ignores names with
// placeholders, because the volume of a slot is only stored when the slot has a task.
func isHomeRequested(v *store.View, m api.VolumeMount) bool {
	for s := range v.Services.By(store.ByVolume, m.Name) {
		isRequested := func(own api.VolumeMount) bool { return own.Name == m.Name && own.RunsOnHomeNode() }
		if slices.Contains(s.Homes, m.Name) && slices.ContainsFunc(api.DataMounts(s, &s.Spec, 1), isRequested) {
			return true
		}
	}
	return false
}

// hasChangedHomes reports whether a service no longer requests the same home nodes as its earlier version, which may be
// nil. Tasks of other services may have waited for a volume that is now never stored.
func hasChangedHomes(v *store.View, old *api.Service) bool {
	if old == nil || len(old.Homes) == 0 {
		return false
	}
	s, exists := v.Services.Get(old.ID)
	return !exists || !slices.Equal(s.Homes, old.Homes)
}
