package compose

import (
	"encoding/json"
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// DeclareVolumes sets Volumes, and under ComposeSemantics the api.DataGroupLabel of the services that are connected by
// data. It must be called again after mounts were changed.
func (s *Stack) DeclareVolumes() {
	s.Volumes = nil
	mounts := make([][]api.VolumeMount, len(s.Services))
	for i, service := range s.Services {
		mounts[i] = s.sharableMounts(service.Spec)
	}
	for _, members := range connectedServices(mounts) {
		var group api.DataGroup
		var services []*swarm.ServiceSpec
		mayHaveHostPaths := false
		for _, i := range members {
			spec := &s.Services[i].Spec
			services = append(services, spec)
			group.Constraints = append(group.Constraints, copied(spec.TaskTemplate.Placement).Constraints...)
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
		s.declareGroup(services, group)
		if s.Semantics == ComposeSemantics {
			labelGroup(services, group, mayHaveHostPaths)
		}
	}
	slices.SortFunc(s.Volumes, func(a, b api.VolumeSpec) int { return strings.Compare(a.Name, b.Name) })
}

// declareGroup adds the volumes that the services of a group write.
func (s *Stack) declareGroup(services []*swarm.ServiceSpec, group api.DataGroup) {
	// The specs of sidecars and canaries do not say how many tasks mount a volume.
	services = slices.DeleteFunc(slices.Clone(services), func(spec *swarm.ServiceSpec) bool {
		return spec.Labels[api.SidecarOfLabel] != "" || spec.Labels[api.CanaryOfLabel] != ""
	})
	for _, volume := range writers.DeclareVolumes("", services...) {
		if !slices.Contains(group.Data, api.GroupData{Name: volume.Name}) {
			continue
		}
		if s.Semantics != ComposeSemantics {
			volume.Group = compactGroup(group)
		}
		s.Volumes = append(s.Volumes, volume)
	}
}

func labelGroup(services []*swarm.ServiceSpec, group api.DataGroup, mayHaveHostPaths bool) {
	label, _ := json.Marshal(compactGroup(group)) // Strings can always be encoded.
	for _, spec := range services {
		delete(spec.Labels, api.DataGroupLabel)
		if len(group.Data) > 0 || mayHaveHostPaths {
			spec.Labels[api.DataGroupLabel] = string(label)
		}
	}
}

func compactGroup(group api.DataGroup) api.DataGroup {
	byName := func(a, b api.GroupData) int { return strings.Compare(a.Name, b.Name) }
	data := slices.Compact(slices.SortedFunc(slices.Values(group.Data), byName))
	constraints := slices.Compact(slices.Sorted(slices.Values(group.Constraints)))
	return api.DataGroup{
		Data:        data[:min(len(data), api.MaxGroupData)],
		Constraints: constraints[:min(len(constraints), api.MaxGroupData)],
	}
}

// sharableMounts returns the mounts through which a service can share data with other services on its node.
func (s *Stack) sharableMounts(spec swarm.ServiceSpec) []api.VolumeMount {
	if s.Semantics == ComposeSemantics { // The label makes host paths count as data.
		spec.Labels = cloneMap(spec.Labels)
		spec.Labels[api.DataGroupLabel] = "{}"
	}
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
