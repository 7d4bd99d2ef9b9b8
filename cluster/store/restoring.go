package store

import "github.com/shoal-cluster/shoal/cluster/api"

// IsBeingRestored reports whether a service comes from the restore of a stack that has not ended yet.
func (v *View) IsBeingRestored(s *api.Service) bool {
	if s.RestoredBy == "" {
		return false
	}
	d, exists := v.Deployments.One(ByName, s.RestoredBy)
	return exists && !d.Status.HasEnded()
}
