package orchestrator

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// followGroup restricts a task whose node will become the home of new data, so that the other services of its
// api.DataGroup can use the same node.
func (p *pin) followGroup(v *store.View, s *api.Service) {
	if p.wait || p.nodeID != "" || len(p.volumes) == 0 {
		return
	}
	group := s.DataGroup
	isCommon := func(data api.GroupData) bool { return p.has(data.Name) }
	if !RunsOneTask(&s.Spec) && !slices.ContainsFunc(group.Data, isCommon) {
		return // Replicas that only have their own volumes are spread as usual.
	}
	own := ConstraintsOf(&s.Spec)
	for _, data := range group.Data {
		vol, stored := v.Volumes.One(store.ByName, data.Name)
		// The group is user input, so it must not show a limited token where the data of other stacks is.
		if !stored || vol.Logs || s.Scope() != nil && vol.Labels[api.StackLabel] != s.Spec.Labels[api.StackLabel] {
			continue
		}
		home, hasHome := v.Nodes.Get(vol.Home)
		if hasHome && vol.State != api.VolumeRemoving && scheduler.Allow(own, home) {
			p.name, p.nodeID = vol.Name, vol.Home
			return
		}
		p.group = append(p.group, vol)
	}
	all, _ := scheduler.ParseConstraints(group.Constraints) // Invalid constraints fail the deployment of their own service.
	for n := range v.Nodes.All() {
		if len(all) == 0 || scheduler.Allow(own, n) && scheduler.Allow(all, n) {
			p.groupConstraints = all
			return
		}
	}
}

// awaitsChoice reports whether another task has chosen a home node for the data or its group, and that choice is not
// stored yet. chosen is a set of volume IDs.
func (p pin) awaitsChoice(chosen map[string]bool) bool {
	isChosen := func(vol *api.Volume) bool { return chosen[vol.ID] }
	return slices.ContainsFunc(p.volumes, isChosen) || slices.ContainsFunc(p.group, isChosen) || slices.ContainsFunc(p.logs, isChosen)
}

func (p pin) has(name string) bool {
	return slices.ContainsFunc(p.volumes, func(vol *api.Volume) bool { return vol.Name == name })
}
