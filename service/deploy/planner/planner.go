// Package planner compares a stack with the cluster, and returns the steps that make the two equal. Only the leader plans.
// A plan follows from its Input, a State and the answers of Checks. The planner does no I/O, and changes none of them.
package planner

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// Purpose says how much of a plan is needed.
type Purpose int

const (
	// ForDryRun chooses the specs, and has the cluster check all steps.
	ForDryRun Purpose = iota
	// ForPinning only chooses the specs.
	ForPinning
	// ForRunning takes the specs as they are, and has the cluster check all steps.
	ForRunning
)

// planner compares a stack with the cluster.
type planner struct {
	ClientInput
	api.DeploymentOptions
	state   State
	checks  Checks
	request *api.DeploymentRequest
	purpose Purpose
	// stack is a copy of the input's stack, to which the plan adds the order of the services.
	stack  *compose.Stack
	result *Plan

	// The field had holds the stack's services as they were before the deployment, by name. The field updates
	// holds the status of each service's last update.
	had     map[string]swarm.Service
	updates map[string]health.Update
	// rolledBack holds the images that each service was rolled back from.
	rolledBack map[string][]string

	// created holds the objects that are created before the services, without data. Some may exist already.
	// A secret or config that gets a new version has placeholder data.
	created api.NewObjects
	// rebuilt caches, by image name, the digests of images that were rebuilt on the nodes.
	rebuilt map[string]string
	// images has the client's ImageFacts, and those that the planner has read since.
	images api.ImageFacts
	// generations holds the generation of each anonymous volume, by its prefix.
	generations map[string]string
	// renewed is the set of the services that are planned so far, and that are created or get new tasks.
	renewed map[string]bool
	// ownRefusals holds the reasons of refuseService, by service.
	ownRefusals map[string][]string
}

// Make returns the plan for a request. The images of its stack must already be built. ctx only ends the computation.
func Make(ctx context.Context, in Input, state State, checks Checks, purpose Purpose) (*Plan, error) {
	p, err := newPlanner(in, state, checks, purpose)
	switch {
	case err != nil:
		return nil, err
	case in.Backup != "":
		err = p.planBackup(ctx, *in.Release)
	case in.Release != nil:
		err = p.planRollback(ctx, *in.Release)
	case len(in.Images) > 0:
		err = p.planNewImages(ctx)
	default:
		err = p.planStack(ctx)
	}
	return p.result, err
}

func newPlanner(in Input, state State, checks Checks, purpose Purpose) (*planner, error) {
	stack, err := CloneStack(in.Stack)
	if err != nil {
		return nil, err
	}
	p := &planner{
		ClientInput:       in.Client,
		DeploymentOptions: in.Options,
		state:             state,
		checks:            checks,
		purpose:           purpose,
		request:           in.DeploymentRequest,
		stack:             stack,
		result:            &Plan{Stack: stack, IDs: NewIDs(state.Secrets, state.Configs)},
		had:               map[string]swarm.Service{},
		updates:           map[string]health.Update{},
		rolledBack:        map[string][]string{},
		renewed:           map[string]bool{},
		rebuilt:           map[string]string{},
		images:            api.ImageFacts{Volumes: map[string][]string{}, Same: map[string]bool{}},
		ownRefusals:       map[string][]string{},
	}
	maps.Copy(p.images.Volumes, in.Client.ImageFacts.Volumes)
	maps.Copy(p.images.Same, in.Client.ImageFacts.Same)
	p.result.ImageFacts = p.images
	for _, s := range state.Services {
		s.Spec = p.withoutMasks(s.Spec)
		p.had[s.Spec.Name] = s.Service
		p.result.Existing = append(p.result.Existing, s.Spec.Name)
		p.result.Present = append(p.result.Present, s.Spec)
		p.rolledBack[s.Spec.Name] = s.RolledBackImages
		p.updates[s.Spec.Name] = health.NewUpdate(s.UpdateStatus, s.Reason)
	}
	p.generations = currentGenerations(p.had)
	return p, nil
}

// planStack compares the stack of the files with the cluster.
func (p *planner) planStack(ctx context.Context) error {
	if err := p.checkStack(); err != nil || len(p.result.Problems) > 0 {
		return err
	}
	p.created.Volumes = p.stack.Volumes
	// Services that --prune removes come first in the plan, because removing them frees ports and resources.
	// postponeRemovals may move them to the end.
	var checks []serviceCheck
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		if p.Prune && !p.stack.Defines(name) {
			checks = append(checks, p.removeService(p.had[name]))
		}
	}
	checks = append(checks, p.recreateJobs()...)
	services, err := p.serviceOperations(ctx)
	if err != nil || len(p.result.Lookups) > 0 {
		return err
	}
	p.planNetworks()
	p.planSecrets()
	p.askAboutEmptiedFiles()
	p.planConfigs()
	changed, err := p.planServices(ctx, services)
	if err != nil {
		return err
	}
	if p.purpose != ForRunning {
		p.refuseDatabasePorts()
		p.refuseLabelConflicts()
	}
	if p.purpose == ForPinning {
		return nil
	}
	p.describeGroups()
	p.describeLeftovers()
	if p.purpose == ForDryRun {
		p.describeNewVersionUsers()
		p.askAboutOverridePorts()
		p.askAboutHealthChecks()
		p.warnOfRevertedChanges()
		p.warnOfChangedVariables()
		p.askAboutLostValues()
		p.warnOfLostDomains()
	}
	if checks, err = p.planTakeovers(p.had, append(checks, changed...)); err != nil {
		return err
	}
	if checks, err = p.postponeRemovals(checks); err != nil {
		return err
	}
	return p.dryRun(checks)
}

// removeService adds a step that removes a service to the deployment plan. The calling function must add the
// description of that step that users see.
func (p *planner) removeService(s swarm.Service) serviceCheck {
	service := api.StackObject{Kind: api.KindService, Name: s.Spec.Name, ID: s.ID}
	p.result.Operations = append(p.result.Operations, Operation{Verb: VerbRemove, StackObject: service})
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: s.Spec.Name}}
	return serviceCheck{request: api.PreviewRequest{ID: s.ID, Remove: true, Spec: spec}}
}

// LeftoverNote returns the first note about a leftover, which names the flag that removes it.
func LeftoverNote(flag string) string {
	return "not in the Compose file: use " + flag + " to remove this service"
}

// describeLeftovers adds an entry to the deployment plan for each of the stack's existing services that is
// not in the Compose file. The entry says that the service is removed if pruning is enabled, and left
// unchanged otherwise.
func (p *planner) describeLeftovers() {
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		service := api.StackObject{Kind: api.KindService, Name: name}
		switch {
		case p.stack.Defines(name):
		case p.Prune:
			p.result.describe(service, Remove)
		default:
			p.result.describe(service, Unchanged, LeftoverNote("--prune"))
			p.result.Changes[len(p.result.Changes)-1].IsLeftover = true
		}
	}
}
