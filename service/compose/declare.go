package compose

import (
	"encoding/json"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// DeclareVolumes sets Volumes and LabelConflicts. Under ComposeSemantics, it also sets the api.HostPathsLabel of the
// services and the api.HomeLabel of their mounts. It must be called again after mounts were changed.
func (s *Stack) DeclareVolumes() {
	if s.Semantics == ComposeSemantics {
		assignHomes(s)
	}
	var all []*swarm.ServiceSpec
	for i := range s.Services {
		spec := &s.Services[i].Spec
		delete(spec.Labels, api.HostPathsLabel)
		if s.Semantics == ComposeSemantics && len(specs.MountsOf(spec)) > 0 {
			spec.Labels[api.HostPathsLabel] = "{}" // The label makes host paths count as data.
		}
		all = append(all, spec)
	}
	volumes, err := writers.DeclareVolumes("", all...)
	s.Volumes, s.LabelConflicts = writers.Shared(volumes), nil
	if err != nil {
		s.LabelConflicts = writers.Conflicts(all...)
	}
	for _, spec := range all {
		group := writers.GroupOf(&api.Service{Spec: *spec}, s.Volumes)
		paths := slices.DeleteFunc(slices.Clone(group.Data), func(data api.GroupData) bool { return data.HostPath == "" })
		if len(paths) > 0 && spec.Labels[api.HostPathsLabel] != "" {
			label, _ := json.Marshal(api.DataGroup{Data: paths}) // Strings can always be encoded.
			spec.Labels[api.HostPathsLabel] = string(label)
		}
	}
}
