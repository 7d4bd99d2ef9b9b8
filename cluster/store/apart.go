package store

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ByApart indexes services by api.ApartKey.
const ByApart = "apart"

// ApartGroupOf returns the services in a service's anti-affinity group, including the service itself, in order of ID.
func (v *View) ApartGroupOf(s *api.Service) []*api.Service {
	key := api.ApartKey(s.Spec.Labels)
	if key == "" {
		return nil
	}
	return slices.Collect(v.Services.By(ByApart, key))
}
