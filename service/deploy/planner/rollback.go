package planner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// planRollback plans rolling a stack back to an earlier release. The plan removes the services
// that were added since that release, and restores the other services together with their networks, secrets
// and configs.
func (p *planner) planRollback(ctx context.Context, target api.Rollback) error {
	existing := maps.Clone(p.had)
	target.Services = withTakeoversReverted(target.Services, existing)
	p.stack.Services = releasedServices(p.stack.Name, target.Services)
	plan := p.result
	plan.Release = target.To.Number

	var checks []serviceCheck
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		if slices.Contains(target.Remove, name) {
			checks = append(checks, p.removeService(p.had[name]))
			plan.describe(api.StackObject{Kind: api.KindService, Name: name}, Remove)
			delete(p.had, name)
		}
	}
	p.created.Networks = target.Networks
	for _, n := range target.Networks {
		wanted := &compose.Network{Name: n.Name, Options: n.CreateOptions}
		plan.add(Operation{Verb: VerbCreate, StackObject: api.StackObject{Kind: api.KindNetwork, Name: n.Name}, Network: wanted}, Create)
	}
	for _, f := range target.Files {
		plan.add(Operation{Verb: VerbRestore, StackObject: api.StackObject{Kind: f.Kind, Name: f.Name, ID: f.ID}, Version: f.Version}, Replace)
	}
	restored, err := p.planReleasedServices(ctx, target.Services)
	for i := range restored {
		restored[i].request.Restores = true
	}
	if err == nil {
		checks, err = p.planTakeovers(existing, append(checks, restored...))
	}
	if err == nil {
		// Check the rollback in a dry run, because permissions, quotas, policies and free ports may have
		// changed since the target release was deployed.
		err = p.dryRun(checks)
	}
	if err != nil {
		return cannotRollBack(p.stack.Name, plan.Release, err)
	}
	return nil
}

// cannotRollBack returns the error for a refused rollback. A refusal does not change the default target, because the
// user may remove the cause and repeat the command, which must not lead to another release.
func cannotRollBack(stack string, release uint64, err error) error {
	return fmt.Errorf("stack %s cannot be rolled back to release %d, and nothing was changed:\n%w\n"+
		"remove the cause and repeat the command, or choose another release with --to (see 'shoal stack history %[1]s')", stack, release, err)
}

// releasedServices converts the services that are stored in a stack's earlier release to the form that
// services from a Compose file have.
func releasedServices(stack string, released []api.RollbackService) (services []compose.Service) {
	key := func(name string) string {
		if key, ok := strings.CutPrefix(name, stack+"_"); ok {
			return key
		}
		// The service was created manually without the stack prefix. The key of a service "web" must differ
		// from the key of "shop_web".
		return "/" + name
	}
	inRelease := map[string]bool{}
	for _, s := range released {
		inRelease[s.Spec.Name] = true
	}
	for _, s := range released {
		service := compose.Service{Key: key(s.Spec.Name), Spec: s.Spec}
		for _, d := range s.After {
			if inRelease[d.Service] { // A dependency that is missing from the plan had been removed manually.
				dependency := compose.Dependency{Key: key(d.Service), Condition: compose.Condition(d.Condition), Optional: d.Optional}
				service.After = append(service.After, dependency)
			}
		}
		services = append(services, service)
	}
	return services
}

// planReleasedServices adds the services of the target release to a rollback plan. It returns a dry-run
// request for each service that the rollback creates or changes.
func (p *planner) planReleasedServices(ctx context.Context, released []api.RollbackService) (checks []serviceCheck, err error) {
	changes := map[string]bool{}
	for _, s := range released {
		changes[s.Spec.Name] = s.Changes
	}
	order, err := p.order(ctx)
	if err != nil {
		return nil, err
	}
	for _, service := range order {
		name := service.Spec.Name
		had, exists := p.had[name]
		op := Operation{Verb: VerbRestore, StackObject: api.StackObject{Kind: api.KindService, Name: name, ID: had.ID}, Service: &service, Had: had}
		if exists && !changes[name] {
			checks = append(checks, p.planUnchangedService(op)...)
			continue
		}
		p.result.add(op, Create)
		check := serviceCheck{request: api.PreviewRequest{ID: had.ID, Spec: service.Spec}}
		if exists {
			c := &p.result.Changes[len(p.result.Changes)-1]
			if Compare(c, had.Spec, p.withNetworkIDs(service.Spec), p.updates[name], p.state.Networks) {
				check.movesFrom = &had.Spec.Mode
			}
			if c.Action == Unchanged {
				// Treat the service as changed although its spec looks the same. The leader has reported a
				// change, and it also compares data that is not visible in the spec.
				c.Action = InPlace
			}
		}
		checks = append(checks, check)
	}
	return checks, nil
}

// planUnchangedService adds a service that already has its spec from the target release. A failed job runs again if it would
// block other services, because the rollback may remove the cause. Other jobs, such as an import, may be what the user undoes.
func (p *planner) planUnchangedService(op Operation) (checks []serviceCheck) {
	op.Verb = VerbKeep
	change := api.PlannedChange{Action: Unchanged}
	if api.Job(op.Had.Spec.Mode) && isRequired(p.stack, op.Service.Key) {
		p.planJobRetry(&change, op.Had)
	}
	if change.Action != Unchanged {
		op.Verb = VerbUpdate
		checks = []serviceCheck{{request: api.PreviewRequest{ID: op.ID, Spec: op.Had.Spec}}}
	}
	p.result.add(op, change.Action, change.Notes...)
	return checks
}

// isRequired reports whether a service of the stack cannot be deployed without the service that has the key.
func isRequired(stack *compose.Stack, key string) bool {
	return slices.ContainsFunc(stack.Services, func(s compose.Service) bool {
		return slices.ContainsFunc(s.After, func(d compose.Dependency) bool { return d.Key == key && !d.Optional })
	})
}

// withNetworkIDs returns a released spec, which has the names of its networks, with their IDs, as a running service has them.
func (p *planner) withNetworkIDs(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
	for i, attachment := range spec.TaskTemplate.Networks {
		if n, ok := p.findNetwork(attachment.Target); ok {
			spec.TaskTemplate.Networks[i].Target = n.ID
		}
	}
	return spec
}
