package store

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ByOwner indexes sidecar services by the name of their owner.
const ByOwner = "owner"

// OwnerOf returns the owner of a sidecar. It returns nil if the service is no sidecar, or if its owner does not exist.
// A service of another stack is never the owner, even if it has taken the owner's name.
func (v *View) OwnerOf(s *api.Service) *api.Service {
	if s == nil || s.Spec.Labels[api.SidecarOfLabel] == "" {
		return nil
	}
	if owner, ok := v.Services.One(ByName, s.Spec.Labels[api.SidecarOfLabel]); ok && owns(owner, s) {
		return owner
	}
	return nil
}

// SidecarsOf returns the direct sidecars of a service, in order of ID.
func (v *View) SidecarsOf(s *api.Service) (sidecars []*api.Service) {
	if s == nil {
		return nil
	}
	for sidecar := range v.Services.By(ByOwner, s.Spec.Name) {
		if owns(s, sidecar) {
			sidecars = append(sidecars, sidecar)
		}
	}
	return sidecars
}

func owns(owner, sidecar *api.Service) bool {
	labels := sidecar.Spec.Labels
	return labels[api.SidecarOfLabel] == owner.Spec.Name && labels[api.StackLabel] == owner.Spec.Labels[api.StackLabel]
}

// AllSidecarsOf returns the direct and indirect sidecars of a service. Each owner comes before its sidecars.
func (v *View) AllSidecarsOf(s *api.Service) []*api.Service {
	isStart := func(o *api.Service) bool { return o.ID == s.ID } // Each service has one owner, so any cycle includes s.
	all := slices.DeleteFunc(v.SidecarsOf(s), isStart)
	for i := 0; i < len(all); i++ {
		all = append(all, slices.DeleteFunc(v.SidecarsOf(all[i]), isStart)...)
	}
	return all
}

// MainOf returns the main service of a service's group. That is the service itself if it has no owner.
func (v *View) MainOf(s *api.Service) *api.Service {
	for range api.MaxGroupSize {
		owner := v.OwnerOf(s)
		if owner == nil {
			break
		}
		s = owner
	}
	return s
}

// GroupOf returns the stored members of a service's group, beginning with the main service. It returns nil if the
// service has neither an owner nor sidecars.
func (v *View) GroupOf(s *api.Service) []*api.Service {
	main := v.MainOf(s)
	sidecars := v.AllSidecarsOf(main)
	if main == s && len(sidecars) == 0 {
		return nil
	}
	return append([]*api.Service{main}, sidecars...)
}
