package deploy

import (
	"slices"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/health"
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

// startsAfter reports whether the nodes start the tasks of a sidecar after those of the named service.
func startsAfter(s *compose.Service, name string) bool {
	named := func(a api.StartAfter) bool { return a.Service == name }
	return s.Spec.Labels[api.SidecarOfLabel] == name || slices.ContainsFunc(api.StartsAfter(s.Spec.Labels), named)
}

// withoutGroupWaits returns the operations without the waits between the members of a group, except for pre-update
// commands. The nodes order the starts of each replica, and an owner is not ready before its sidecars are.
func withoutGroupWaits(stack string, services []Operation) []Operation {
	services = slices.Clone(services)
	for i, op := range services {
		if op.service.Spec.Labels[api.SidecarOfLabel] == "" {
			continue
		}
		service := *op.service
		service.After = slices.Clone(service.After)
		for j, d := range service.After {
			if d.Condition == compose.Applied || !startsAfter(&service, stack+"_"+d.Key) {
				continue
			}
			service.After[j].Condition = compose.Applied
			if slices.ContainsFunc(services, func(o Operation) bool { return o.service.Key == d.Key && hasCommand(o.service) }) {
				service.After[j].Condition = prepared
			}
		}
		services[i].service = &service
	}
	return services
}

// failSidecars ends the wait for sidecars that cannot start because a member before them has failed.
func (w *waiter) failSidecars() {
	for _, f := range w.followers {
		if f.Done() || f.Converged || f.service.Spec.Labels[api.SidecarOfLabel] == "" {
			continue
		}
		for _, first := range w.followers {
			if name := first.service.Spec.Name; first.Result == health.Failed && startsAfter(f.service, name) {
				f.Result, f.Why = health.Failed, "its tasks start after those of "+name+", which has failed"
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
