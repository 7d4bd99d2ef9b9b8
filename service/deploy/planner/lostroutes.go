package planner

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/compose"
)

// refuseLostRoutes refuses, under Compose's semantics, Traefik labels that cannot be used if a route of the stack would
// stop working because of them. Other such labels only cause a warning, so that files written for Traefik can be deployed.
// It needs the results of the dry run.
func (p *planner) refuseLostRoutes() {
	changesRoutes := func(s compose.Service) bool {
		had, exists := p.had[s.Spec.Name]
		return exists && api.ForTraefik(had.Spec.Labels) && !maps.Equal(routedService(had.Spec).Labels, routedService(s.Spec).Labels)
	}
	if p.stack.Semantics != compose.ComposeSemantics || !slices.ContainsFunc(p.stack.Services, changesRoutes) {
		return
	}
	before := p.routedServices()
	after := maps.Clone(before)
	for _, s := range p.stack.Services {
		after[s.Spec.Name] = routedService(s.Spec)
	}
	for _, lost := range lostRoutes(slices.Collect(maps.Values(before)), slices.Collect(maps.Values(after))) {
		name := lost.problem.Service
		// The cluster ignores Traefik labels if it is set to, or if it runs Traefik itself.
		exists := slices.ContainsFunc(p.state.Routes, func(r api.HTTPRoute) bool { return r.Name == lost.route.Name && r.Rule != "" })
		if _, own := p.had[name]; own && exists && !p.leaderAccepts(lost.problem) {
			const text = "%s\nthe service would lose its route %s: correct the label, or remove the router's labels to remove the route"
			p.refuseService(name, text, lost.problem, lost.route.Rule)
		}
	}
}

// routedServices returns the services of all stacks as the reverse proxy sees them, by name.
func (p *planner) routedServices() map[string]route.Service {
	routed := map[string]route.Service{}
	for _, spec := range p.state.Labeled {
		routed[spec.Name] = routedService(spec)
	}
	return routed
}

// leaderAccepts reports whether the dry run has found nothing wrong with a label that refers to something undefined. The
// leader also knows the services that the client may not see.
func (p *planner) leaderAccepts(problem route.Problem) bool {
	if !isReference(problem.Label) {
		return false
	}
	return slices.ContainsFunc(p.result.Changes, func(c api.PlannedChange) bool {
		mentions := func(warning api.Note) bool { return warning.Label == problem.Label }
		return c.Name == problem.Service && c.Preview != nil && !slices.ContainsFunc(c.Preview.CodedWarnings, mentions)
	})
}

// isReference reports whether a label of a router names its middlewares or its Traefik service.
func isReference(label string) bool {
	label = strings.ToLower(label)
	return strings.HasSuffix(label, ".middlewares") || strings.HasSuffix(label, ".service")
}

// routedService returns a service as the reverse proxy sees it. The API hides the label that enables Traefik labels.
func routedService(spec swarm.ServiceSpec) route.Service {
	labels := spec.Labels
	if labels[api.HTTPLabel] == "" && api.ForTraefik(labels) {
		labels = maps.Clone(labels)
		labels[api.HTTPLabel] = api.HTTPTraefik
	}
	return route.Service{ID: spec.Name, Name: spec.Name, Stack: labels[api.StackLabel], Labels: api.HTTPLabels(labels)}
}

// lostRoute is a route that a change removes, and the label that is the cause.
type lostRoute struct {
	route   *route.Route
	problem route.Problem
}

// lostRoutes returns a lost route for each service that has a new unusable label after a change, and no longer has one
// of its routes. A route that keeps its name or its rule is not lost.
func lostRoutes(before, after []route.Service) (lost []lostRoute) {
	was, known := route.Compile(before)
	is, problems := route.Compile(after)
	for _, problem := range problems {
		harmless := problem.Ignored && !isReference(problem.Label) // A router is inactive while a name that it uses is undefined.
		// The leader refuses conflicts and invalid shoal.http labels itself.
		if harmless || problem.Rival != "" || strings.HasPrefix(problem.Label, api.HTTPLabel) || slices.Contains(known, problem) {
			continue
		}
		i := slices.IndexFunc(was.Routes(), func(old *route.Route) bool {
			replaces := func(r *route.Route) bool {
				sameRequests := r.Rule == old.Rule && (r.Plain || !old.Plain) && (r.Secure || !old.Secure)
				return sameRequests || r.By() == old.By() && r.Name == old.Name
			}
			return old.By() == problem.Service && !slices.ContainsFunc(is.Routes(), replaces)
		})
		if i >= 0 {
			lost = append(lost, lostRoute{route: was.Routes()[i], problem: problem})
		}
	}
	return lost
}
