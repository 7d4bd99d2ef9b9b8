package planner

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// refuseLabelConflicts refuses a new or changed mount of a volume whose settings conflict. A mount that is deployed leaves
// the volume's settings as they are, so the same files can be deployed again.
func (p *planner) refuseLabelConflicts() {
	var refused []string
	for _, s := range p.stack.Services {
		last := writers.DeclaringMounts(&api.Service{Spec: p.result.lastSpec(s.Spec.Name, p.had[s.Spec.Name])})
		for _, m := range writers.DeclaringMounts(&api.Service{Spec: s.Spec}) {
			isDeployed := func(had api.VolumeMount) bool { return had.Name == m.Name && maps.Equal(had.Labels, m.Labels) }
			conflict := p.stack.LabelConflicts[m.Name]
			if conflict != "" && !slices.ContainsFunc(last, isDeployed) && !slices.Contains(refused, m.Name) {
				refused = append(refused, m.Name)
				p.refuseService(s.Spec.Name, "%s", conflict)
			}
		}
	}
}
