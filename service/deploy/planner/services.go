package planner

import (
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// planServices adds the Compose file's services to the deployment plan, and returns the service changes that
// the cluster must validate in a dry run.
func (p *planner) planServices(ctx context.Context, operations []Operation) (checks []serviceCheck, err error) {
	for _, op := range operations {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		notes := p.completeSpec(op)
		spec, missing := p.result.IDs.Insert(op.Service.Spec)
		c := api.PlannedChange{Kind: string(api.KindService), Name: spec.Name, Action: Create, Notes: slices.Concat(op.Warnings, notes)}
		var check serviceCheck
		if op.ID != "" {
			var kept string
			if spec, kept = compose.Keep(spec, op.Had.Spec); kept != "" {
				c.Notes = append(c.Notes, kept)
			}
			if Compare(&c, op.Had.Spec, spec, p.updates[spec.Name], p.state.Networks) {
				check.movesFrom = &op.Had.Spec.Mode
			}
			p.planJobRetry(&c, op.Had)
		}
		p.renewed[spec.Name] = c.Action == Create || c.Action == Replace || p.usesNewVersion(spec)
		if len(missing) > 0 {
			c.Notes = append(c.Notes, "with new: "+strings.Join(missing, ", "))
		}
		switch {
		case c.Action != Unchanged || p.usesNewVersion(spec):
			check.request = api.PreviewRequest{ID: op.ID, Spec: spec, RegistryAuth: op.Auth}
			checks = append(checks, check)
		case op.Auth.Reveal() != "" || len(compose.Differences(op.Had.Spec, spec)) > 0: // Only the build receipt can differ here.
			op.Verb = VerbResend
		default:
			op.Verb = VerbKeep
		}
		p.result.Operations = append(p.result.Operations, op)
		p.result.Changes = append(p.result.Changes, c)
	}
	return checks, nil
}

// completeSpec makes the changes to a service's spec that depend on the state of the cluster, and returns notes for the plan.
func (p *planner) completeSpec(op Operation) (notes []string) {
	if p.purpose == ForRunning {
		return nil
	}
	notes = append(p.avoidRolledBack(op), p.applyComposeRules(op)...)
	op.Service.Spec = api.WithKeptVolumes(op.Service.Spec, p.result.lastSpec(op.Name, op.Had))
	p.applyRestrictions(op)
	return notes
}

// serviceOperations returns the operations for the stack's services in the order of the deployment, because one service
// may claim a port or quota that another service releases.
func (p *planner) serviceOperations(ctx context.Context) (operations []Operation, err error) {
	order, err := p.order(ctx)
	for _, service := range order {
		operations = append(operations, p.serviceOperation(service))
	}
	return operations, err
}

// serviceOperation returns the operation that creates or updates a service, with its image pinned.
func (p *planner) serviceOperation(service compose.Service) Operation {
	service.Spec = copyOf(service.Spec)
	spec := &service.Spec
	image := spec.TaskTemplate.ContainerSpec.Image
	auth := p.request.RegistryAuth[image].Reveal()
	had, exists := p.had[spec.Name]
	spec.Labels = KeepStopped(spec.Labels, had.Spec, p.Unattended)
	op := Operation{
		Verb: VerbCreate, StackObject: api.StackObject{Kind: api.KindService, Name: spec.Name, ID: had.ID},
		Service: &service, Had: had, Auth: secret.New(auth),
	}
	if exists {
		op.Verb = VerbUpdate
	}
	switch {
	case p.purpose == ForRunning:
		op.Warnings = p.request.Warnings[spec.Name]
	case exists:
		op.Warnings = p.image(&service, had.Spec, auth)
	case p.KeepImagesAfterDown && SameImage(*spec, p.result.returning[spec.Name]):
		op.Warnings = p.imageAfterDown(&service, auth)
	case p.resolveMode(service) != ResolveNever && !api.IsBuilt(image):
		found := p.lookUp(spec, "")
		found.Pin(&spec.TaskTemplate)
		op.Warnings = found.Warnings
	}
	return op
}

// Compare compares an existing service with its desired spec, and records the planned action and the
// differences. It reports whether tasks may have to move to other nodes.
func Compare(c *api.PlannedChange, had, want swarm.ServiceSpec, last health.Update, networks []network.Summary) (mayMove bool) {
	c.Action = Unchanged
	if last.BeforeStuck() {
		c.Action = InPlace // The service's pre-deploy command is retried.
	}
	if last.PreparationFailed() {
		c.Action = Replace
		// A spec that describes other tasks, as in a rollback, takes the place of the failed update.
		if !slices.ContainsFunc(compose.Differences(had, want), compose.Difference.Replaces) {
			c.Notes = append(c.Notes, "the last update of this service failed and will be retried")
		}
	}
	if !SpecsDiffer(had, want) {
		return false
	}
	c.Fields = compose.FileDifferences(had, want, networks)
	for _, diff := range compose.Differences(had, want) {
		switch {
		case diff.Replaces():
			c.Action = Replace
		case c.Action == Unchanged:
			c.Action = InPlace
		}
		mayMove = mayMove || diff.Moves()
		c.Differences = append(c.Differences, diff.Brief())
	}
	return mayMove
}

// SpecsDiffer reports whether two specs of a service differ in more than the record of how they were deployed.
func SpecsDiffer(had, want swarm.ServiceSpec) bool {
	had.Labels, want.Labels = api.WithoutBookkeeping(had.Labels), api.WithoutBookkeeping(want.Labels)
	return len(compose.Differences(had, want)) > 0
}
