package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Rollback returns a stack's services, secrets and configs to an earlier release, and waits like Deploy. If to is 0, it
// returns to the release that worked last before the current one. Only WithData, FromPoint, Detach, Timeout, IfIndex,
// OnlySubmit, OnlyNewWarnings and NoGitWarning of the options apply.
func (d Deployer) Rollback(ctx context.Context, stack string, to uint64, options Options) error {
	run, err := d.newSubmission(&compose.Stack{Name: stack}, options)
	if err != nil {
		return err
	}
	if err := run.begin(ctx); err != nil {
		return err
	}
	run.isRollback = true
	run.readKnownWarnings(ctx)
	// The announcement also brings the history up to date, which decides the default target.
	run.takeNumber(ctx, api.ReleasePreparing)
	defer d.KeepAlive(ctx, run.stack.Name, run.Number)()
	return run.launch(ctx, func() (*Plan, error) { return run.planRollbackTo(ctx, to) })
}

// planRollbackTo returns the plan for rolling back to a release, or to the default target if to is 0.
func (d *deployment) planRollbackTo(ctx context.Context, to uint64) (*Plan, error) {
	target, err := d.rollbackTarget(ctx, to)
	if err != nil {
		return nil, err
	}
	plan, err := d.planRollback(ctx, target)
	if err != nil {
		return nil, err
	}
	if d.WithData || d.undoesRestore(ctx, target) {
		return plan, d.planData(ctx, plan, target)
	}
	d.warnOfRestoredData(ctx, plan)
	return plan, nil
}

// PlanRollback returns what Rollback would do.
func (d Deployer) PlanRollback(ctx context.Context, stack string, to uint64, options Options) (*Plan, error) {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, options)
	if err != nil {
		return nil, err
	}
	index, err := run.cluster.StackIndex(ctx, stack)
	if err != nil {
		return nil, err
	}
	plan, err := run.planRollbackTo(ctx, to)
	if err != nil {
		return nil, err
	}
	plan.Index = index.Index
	return plan, run.hideDeployedValues(ctx, plan)
}

// rollbackTarget asks the leader how the stack differs from a release.
func (d *deployment) rollbackTarget(ctx context.Context, to uint64) (api.Rollback, error) {
	return d.cluster.PlanStackRollback(ctx, d.stack.Name, endpoint.StackRollbackParams{To: strconv.FormatUint(to, 10), WithData: d.WithData})
}

// planRollback returns the plan for rolling a stack back to an earlier release. The plan removes the services
// that were added since that release, and restores the other services together with their networks, secrets
// and configs.
func (d *deployment) planRollback(ctx context.Context, target api.Rollback) (*Plan, error) {
	p, err := d.newPlanner(ctx)
	if err != nil {
		return nil, err
	}
	existing := maps.Clone(p.had)
	target.Services = withTakeoversReverted(target.Services, existing)
	d.stack.Services = releasedServices(d.stack.Name, target.Services)
	plan := p.result
	plan.release = target.To.Number
	// The networks only serve to describe the changes, so a role that cannot list them can still roll back.
	p.networks, _ = p.docker.NetworkList(ctx, network.ListOptions{})

	var checks []serviceCheck
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		if slices.Contains(target.Remove, name) {
			checks = append(checks, p.removeService(p.had[name]))
			plan.describe(Object{Kind: api.KindService, Name: name}, Remove)
			delete(p.had, name)
		}
	}
	p.created.Networks = target.Networks
	for _, n := range target.Networks {
		wanted := &compose.Network{Name: n.Name, Options: n.CreateOptions}
		plan.add(Operation{Verb: VerbCreate, Object: Object{Kind: api.KindNetwork, Name: n.Name}, network: wanted}, Create)
	}
	for _, f := range target.Files {
		plan.add(Operation{Verb: VerbRestore, Object: Object{f.Kind, f.Name, f.ID}, version: f.Version}, Replace)
	}
	restored, err := p.planReleasedServices(ctx, target.Services)
	for i := range restored {
		restored[i].request.Restores = true
	}
	if err == nil {
		checks, err = p.planTakeovers(ctx, existing, append(checks, restored...))
	}
	if err == nil {
		// Check the rollback in a dry run, because permissions, quotas, policies and free ports may have
		// changed since the target release was deployed.
		err = p.dryRun(ctx, checks)
	}
	if err != nil {
		return nil, cannotRollBack(plan.Stack, plan.release, err)
	}
	return plan, nil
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
	order, err := p.order()
	if err != nil {
		return nil, err
	}
	for _, service := range order {
		name := service.Spec.Name
		had, exists := p.had[name]
		op := Operation{Verb: VerbRestore, Object: Object{api.KindService, name, had.ID}, service: &service, had: had}
		if exists && !changes[name] {
			retry, err := p.planUnchangedService(ctx, op)
			if err != nil {
				return nil, err
			}
			checks = append(checks, retry...)
			continue
		}
		p.result.add(op, Create)
		check := serviceCheck{request: api.PreviewRequest{ID: had.ID, Spec: service.Spec}}
		if exists {
			c := &p.result.Changes[len(p.result.Changes)-1]
			if c.compare(had.Spec, p.withNetworkIDs(service.Spec), p.updates[name], p.networks) {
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
func (p *planner) planUnchangedService(ctx context.Context, op Operation) (checks []serviceCheck, _ error) {
	op.Verb = VerbKeep
	change := Change{Action: Unchanged}
	if api.Job(op.had.Spec.Mode) && isRequired(p.stack, op.service.Key) {
		if err := p.planJobRetry(ctx, &change, op.had); err != nil {
			return nil, err
		}
	}
	if change.Action != Unchanged {
		op.Verb = VerbUpdate
		checks = []serviceCheck{{request: api.PreviewRequest{ID: op.ID, Spec: op.had.Spec}}}
	}
	p.result.add(op, change.Action, change.Notes...)
	return checks, nil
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
