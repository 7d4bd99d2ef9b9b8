package releases

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Last returns the newest release of a stack that has ended, or nil.
func Last(v *store.View, stack string) *api.StoredRelease {
	if all := Ended(v, stack); len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

// Dependencies returns the depends_on entries of a stack's services, by the service's name. It returns none if the stack
// has no readable release.
func Dependencies(v *store.View, stack string) map[string][]api.Dependency {
	last := Last(v, stack)
	if last == nil {
		return nil
	}
	state, err := StateOf(v, last)
	if err != nil {
		return nil
	}
	after := map[string][]api.Dependency{}
	for _, s := range state.Services {
		after[s.Name] = s.After
	}
	return after
}

// Needs returns the names of the services that a service depends on, also indirectly.
func Needs(after map[string][]api.Dependency, service string) []string {
	found := []string{service}
	for i := 0; i < len(found); i++ {
		for _, d := range after[found[i]] {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
	}
	return found[1:]
}
