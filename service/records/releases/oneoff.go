package releases

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// WithoutOneOffs returns the releases that do not come from a one-off command, or all releases if there are no others.
func WithoutOneOffs(all []*api.StoredRelease) []*api.StoredRelease {
	others := slices.DeleteFunc(slices.Clone(all), func(r *api.StoredRelease) bool { return r.Type == api.ReleaseOfOneOff })
	if len(others) == 0 {
		return all
	}
	return others
}

// LastDeployed returns the last release of WithoutOneOffs, or nil.
func LastDeployed(all []*api.StoredRelease) *api.StoredRelease {
	if all = WithoutOneOffs(all); len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}
