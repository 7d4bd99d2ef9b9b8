package releases

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// IsDown reports whether "down" has removed all services of a stack, and has kept its releases.
func IsDown(v *store.View, stack string) bool {
	if _, hasService := v.Services.One(store.ByStack, stack); hasService {
		return false
	}
	last := Last(v, stack)
	return last != nil && last.TakenDown
}

// DownServices returns the services that "down" or "compose rm" has removed from a stack, and that have not existed since.
// They may be from several releases, because "up SERVICE" makes a release without the other services.
// A service that was created again only for one-off commands is still down.
func DownServices(v *store.View, stack string) (down []Service) {
	isDecided := map[string]bool{}
	for s := range v.Services.By(store.ByStack, stack) {
		isDecided[s.Spec.Name] = !api.IsOnlyForRun(s.Spec.Labels)
	}
	hasCandidate := func(r *api.StoredRelease) bool {
		return slices.ContainsFunc(r.Down, func(name string) bool { return !isDecided[name] })
	}
	for all := Ended(v, stack); slices.ContainsFunc(all, hasCandidate); all = all[:len(all)-1] {
		newest := all[len(all)-1]
		state, err := StateOf(v, newest)
		if err != nil {
			break // An earlier release may have an image that is older than the data.
		}
		for _, s := range state.Services {
			wasRemoved := slices.Contains(newest.Down, s.Name)
			if !wasRemoved && api.IsOnlyForRun(s.Spec.Labels) {
				continue
			}
			if !isDecided[s.Name] && wasRemoved {
				s.RanBeside = remainingWriters(state, &s, newest.Down)
				down = append(down, s)
			}
			isDecided[s.Name] = true
		}
	}
	return down
}

// remainingWriters names the services of a release that share data with a service, and were not removed.
func remainingWriters(state *State, of *Service, removed []string) (names []string) {
	for _, s := range state.Services {
		if !slices.Contains(removed, s.Name) && writers.IsActive(&s.Spec) && len(writers.SharedData(&s.Spec, &of.Spec)) > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// WrittenData returns the names of the volumes, host paths and project files that some services may write.
func WrittenData(services []Service) map[string]bool {
	names := map[string]bool{}
	for _, s := range services {
		for slot := range max(1, api.Replicas(s.Spec.Mode)) {
			for _, m := range api.DataMounts(&api.Service{Spec: s.Spec}, &s.Spec, slot+1) {
				if !m.ReadOnly {
					names[m.Name] = true
				}
			}
		}
	}
	return names
}
