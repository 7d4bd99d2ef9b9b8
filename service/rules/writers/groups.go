package writers

import (
	"cmp"
	"maps"
	"slices"

	pathpkg "path"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// groupsOf returns the groups of the data by which services are connected, by the name of the data.
func groupsOf(services []*swarm.ServiceSpec, mounts [][]api.VolumeMount) map[string]api.DataGroup {
	groups := map[string]api.DataGroup{}
	connected, isConnecting := connectedServices(mounts)
	for _, members := range connected {
		if len(members) == 1 {
			continue // The leader sees all that it needs in the service's spec.
		}
		var group api.DataGroup
		var names []string
		for _, i := range members {
			if placement := services[i].TaskTemplate.Placement; placement != nil {
				group.Constraints = append(group.Constraints, placement.Constraints...)
			}
			for _, m := range mounts[i] {
				if isConnecting[placeOf(m)] {
					names = append(names, m.Name)
				}
				if !m.ReadOnly && !m.PerSlot && m.Type != api.DataProjectFiles {
					group.Data = append(group.Data, api.GroupData{Name: m.Name, HostPath: m.HostPath})
				}
			}
		}
		slices.SortFunc(group.Data, func(a, b api.GroupData) int { return cmp.Compare(a.Name, b.Name) })
		slices.Sort(group.Constraints)
		group = api.DataGroup{Data: slices.Compact(group.Data), Constraints: slices.Compact(group.Constraints)}
		for _, name := range names {
			groups[name] = group.Limited()
		}
	}
	return groups
}

// placeOf returns the host path or the volume name of a mount.
func placeOf(m api.VolumeMount) string {
	if m.Type == api.DataHostPath {
		return m.HostPath
	}
	return m.Name
}

// connectedServices groups services, given as the indexes of their mounts. Two services are connected if one of them writes
// files that the other one mounts. It also returns the set of places that connect them.
func connectedServices(mounts [][]api.VolumeMount) (groups [][]int, isConnecting map[string]bool) {
	type place struct {
		users     []int
		isWritten bool
	}
	places := map[string]place{} // by host path or volume name
	for i, list := range mounts {
		for _, m := range list {
			if key := placeOf(m); !m.PerSlot {
				places[key] = place{users: append(places[key].users, i), isWritten: places[key].isWritten || !m.ReadOnly}
			}
		}
	}
	sets := newDisjointSets(len(mounts))
	isConnecting = map[string]bool{}
	for key, inner := range places {
		for dir := pathpkg.Dir(key); len(dir) > 1; dir = pathpkg.Dir(dir) {
			if outer, isMounted := places[dir]; isMounted && (inner.isWritten || outer.isWritten) {
				isConnecting[key], isConnecting[dir] = true, true
				sets.join(inner.users[0], outer.users[0])
			}
		}
	}
	for key, p := range places {
		if p.isWritten && len(p.users) > 1 || isConnecting[key] {
			isConnecting[key] = true
			for _, user := range p.users {
				sets.join(user, p.users[0])
			}
		}
	}
	byRoot := map[int][]int{}
	for i := range mounts {
		byRoot[sets.root(i)] = append(byRoot[sets.root(i)], i)
	}
	return slices.Collect(maps.Values(byRoot)), isConnecting
}

// disjointSets is a union-find structure. Each element holds the index of its parent.
type disjointSets []int

func newDisjointSets(n int) disjointSets {
	sets := make(disjointSets, n)
	for i := range sets {
		sets[i] = i
	}
	return sets
}

func (s disjointSets) root(i int) int {
	for s[i] != i {
		s[i] = s[s[i]]
		i = s[i]
	}
	return i
}

func (s disjointSets) join(a, b int) { s[s.root(a)] = s.root(b) }
