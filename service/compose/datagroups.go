package compose

import (
	"encoding/json"
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// GroupData finds the services of a Compose project that are connected by data, and describes each group in the
// api.DataGroupLabel of its services. It must be called again after mounts were changed.
func (s *Stack) GroupData() {
	if s.Semantics != ComposeSemantics {
		return
	}
	mounts := make([][]api.VolumeMount, len(s.Services))
	for i, service := range s.Services {
		delete(service.Spec.Labels, api.DataGroupLabel)
		mounts[i] = sharableMounts(service.Spec)
	}
	for _, members := range connectedServices(mounts) {
		var group api.DataGroup
		mayHaveHostPaths := false
		for _, i := range members {
			group.Constraints = append(group.Constraints, copied(s.Services[i].Spec.TaskTemplate.Placement).Constraints...)
			for _, m := range mounts[i] {
				if !m.ReadOnly && m.Type != api.DataProjectFiles {
					group.Data = append(group.Data, api.GroupData{Name: m.Name, HostPath: m.HostPath})
					isExternal := m.Labels[LabelNamespace] == ""
					mayHaveHostPaths = mayHaveHostPaths || m.Type == api.DataHostPath || isExternal
				}
			}
		}
		if len(members) == 1 {
			group = api.DataGroup{} // The leader sees all that it needs in the service's spec.
		}
		if len(group.Data) == 0 && !mayHaveHostPaths {
			continue
		}
		label := encodeGroup(group)
		for _, i := range members {
			s.Services[i].Spec.Labels[api.DataGroupLabel] = label
		}
	}
}

func encodeGroup(group api.DataGroup) string {
	slices.SortFunc(group.Data, func(a, b api.GroupData) int { return strings.Compare(a.Name, b.Name) })
	slices.Sort(group.Constraints)
	data, constraints := slices.Compact(group.Data), slices.Compact(group.Constraints)
	group.Data = data[:min(len(data), api.MaxGroupData)]
	group.Constraints = constraints[:min(len(constraints), api.MaxGroupData)]
	value, _ := json.Marshal(group) // Strings can always be encoded.
	return string(value)
}

// sharableMounts returns the mounts through which a service can share data with other services on its node.
func sharableMounts(spec swarm.ServiceSpec) []api.VolumeMount {
	spec.Labels = cloneMap(spec.Labels)
	spec.Labels[api.DataGroupLabel] = "{}"
	mounts := api.DataMounts(&api.Service{Spec: spec}, &spec, 1)
	return slices.DeleteFunc(mounts, func(m api.VolumeMount) bool { return m.PerSlot || !m.RunsOnHomeNode() })
}

// connectedServices groups services, given as the indexes of their mounts. Two services are connected if one of them writes
// files that the other one mounts.
func connectedServices(mounts [][]api.VolumeMount) (groups [][]int) {
	type place struct {
		users     []int
		isWritten bool
	}
	places := map[string]place{} // by host path or volume name
	for i, list := range mounts {
		for _, m := range list {
			key := m.Name
			if m.Type == api.DataHostPath {
				key = m.HostPath
			}
			places[key] = place{users: append(places[key].users, i), isWritten: places[key].isWritten || !m.ReadOnly}
		}
	}
	sets := newDisjointSets(len(mounts))
	overlapping := map[string]bool{}
	for key, inner := range places {
		for dir := pathpkg.Dir(key); len(dir) > 1; dir = pathpkg.Dir(dir) {
			if outer, isMounted := places[dir]; isMounted && (inner.isWritten || outer.isWritten) {
				overlapping[key], overlapping[dir] = true, true
				sets.join(inner.users[0], outer.users[0])
			}
		}
	}
	for key, p := range places {
		if p.isWritten || overlapping[key] {
			for _, user := range p.users {
				sets.join(user, p.users[0])
			}
		}
	}
	byRoot := map[int][]int{}
	for i := range mounts {
		byRoot[sets.root(i)] = append(byRoot[sets.root(i)], i)
	}
	return slices.Collect(maps.Values(byRoot))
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
