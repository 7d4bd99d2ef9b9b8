package planner

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// orderSidecars puts each owner before its sidecars, also if only labels connect them.
func (p *planner) orderSidecars() {
	for _, s := range p.stack.Services {
		name := s.Spec.Labels[api.SidecarOfLabel]
		if name == "" {
			continue
		}
		for _, owner := range p.stack.Services {
			isOwner := func(d compose.Dependency) bool { return d.Key == owner.Key }
			if owner.Spec.Name == name && !slices.ContainsFunc(s.After, isOwner) {
				p.stack.Precede(owner.Key, s.Key)
			}
		}
	}
}

// describeGroups adds to the changes of a plan what they mean for groups of sidecars.
func (p *planner) describeGroups() {
	note := func(name, text string, actions ...string) {
		for i, c := range p.result.Changes {
			if c.Kind == string(api.KindService) && c.Name == name && slices.Contains(actions, c.Action) {
				p.result.Changes[i].Notes = append(c.Notes, text)
			}
		}
	}
	for _, s := range p.stack.Services {
		labels := s.Spec.Labels
		if what := api.DescribeSidecar(labels); what != "" {
			note(s.Spec.Name, what, Create, InPlace, Replace)
		}
		if api.SharesOf(labels).Any() && p.had[s.Spec.Name].ID != "" {
			note(labels[api.SidecarOfLabel], "the tasks of sidecar "+s.Spec.Name+" are replaced, too", Replace)
		}
	}
}
