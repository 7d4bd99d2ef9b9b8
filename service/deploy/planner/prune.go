package planner

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// If a migration fails, the services that need it keep their old version, and that version may still need the services
// that Options.Prune removes. So these services are removed after the migrations, unless they are in the way.

// postponeRemovals moves the removals of services to the end of a plan that has migrations, and returns the checks in the
// new order. It changes nothing if the dry run shows that other services need the ports, routes, quota or resources first.
func (p *planner) postponeRemovals(checks []serviceCheck) ([]serviceCheck, error) {
	if !p.Prune || len(decide.Migrations(Steps(p.result.Operations))) == 0 {
		return checks, nil
	}
	var first, last []serviceCheck
	var requests []api.PreviewRequest
	for _, check := range checks {
		if check.request.Remove && p.mayStay(check.request.Spec.Name) {
			last = append(last, check)
			continue
		}
		first = append(first, check)
		requests = append(requests, check.request)
	}
	if len(last) == 0 {
		return checks, nil
	}
	previews, err := p.previews(requests)
	blocked := func(v api.Preview) bool { return v.Refused != "" || v.Waiting > 0 }
	if err != nil || slices.ContainsFunc(previews, blocked) {
		return checks, err
	}
	for _, check := range last {
		name := check.request.Spec.Name
		i := slices.IndexFunc(p.result.Operations, func(op Operation) bool { return op.Verb == VerbRemove && op.Name == name })
		op := p.result.Operations[i]
		op.AfterMigrations = true
		p.result.Operations = append(slices.Delete(p.result.Operations, i, i+1), op)
	}
	return append(first, last...), nil
}

// mayStay reports whether a service that is pruned can run next to the stack's new services, as far as the dry run cannot
// tell.
func (p *planner) mayStay(name string) bool {
	if p.stack.Defines(name) { // The service is created again with another mode.
		return false
	}
	isTakenOver := func(t *Takeover) bool { return t.Old.Spec.Name == name }
	if slices.ContainsFunc(slices.Concat(p.result.Takeovers(), p.result.RemovedFirst), isTakenOver) {
		return false
	}
	old := p.had[name].Spec
	if old.Labels[api.CanaryOfLabel] != "" || len(api.PredefinedOf(&old.TaskTemplate)) > 0 {
		return false
	}
	return !slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool {
		had, exists := p.had[s.Spec.Name]
		return sharesAlias(old, s.Spec) && (!exists || !sharesAlias(old, had.Spec))
	})
}

// sharesAlias reports whether two services have a network alias in common, so that clients would reach either of them.
func sharesAlias(a, b swarm.ServiceSpec) bool {
	for _, x := range a.TaskTemplate.Networks {
		for _, y := range b.TaskTemplate.Networks {
			if slices.ContainsFunc(x.Aliases, func(alias string) bool { return slices.Contains(y.Aliases, alias) }) {
				return true
			}
		}
	}
	return false
}
