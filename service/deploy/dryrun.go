package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Plan returns what Deploy would do with a stack. It changes neither the cluster nor stack.
//
// It returns an error if objects that the stack needs are missing or invalid; compose.Problems finds their positions in
// the files. If the cluster would refuse a service, Plan returns the plan, and Plan.Refused has the reason.
func (d Deployer) Plan(ctx context.Context, stack *compose.Stack, options Options) (*Plan, error) {
	run, err := d.newDeployment(stack, options)
	if err != nil {
		return nil, err
	}
	var open []api.Question
	collect := func(q api.Question) (api.Answer, error) {
		open = append(open, q)
		return "", nil
	}
	if err := run.attachFiles(ctx, compose.Deployed{Ask: collect}); err != nil {
		return nil, err
	}
	if run.asPreview != nil {
		preview := run.plannedPreview(ctx)
		c, err := run.asPreview.convert(run.stack)
		if err == nil {
			c.restrict(preview)
			err = run.isolatePreview(ctx, c, preview.HasData)
		}
		d.warn(c.notes...)
		if err != nil {
			return nil, err
		}
		if err := run.planPreviewFiles(ctx); err != nil {
			return nil, err
		}
	}
	builds, err := run.builder().planBuilds(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := run.plan(ctx, run.stack)
	if err != nil {
		return nil, err
	}
	plan.Notes = slices.Concat(stack.Notes, plan.Notes)
	run.warnOfOrphans(plan)
	for _, m := range run.mounted {
		for _, service := range m.Services {
			plan.addNote(service, m.Text)
		}
	}
	plan.addQuestions(open...)
	for service, note := range builds {
		if note != "" {
			plan.addNote(service, note)
		}
	}
	return plan, nil
}

// plan has the leader plan a stack, whose images must already be built. It adds what only the connected node knows.
func (d *deployment) plan(ctx context.Context, stack *compose.Stack) (*Plan, error) {
	bridges, err := d.findBridges(ctx)
	if err != nil {
		return nil, err
	}
	input := d.clientInput(bridges)
	made, err := d.askLeader(ctx, stack, &input)
	if err != nil {
		return nil, err
	}
	plan := planOf(stack, 0, made)
	if len(made.Problems) > 0 {
		return nil, plan.Refused()
	}
	plan.input = input
	plan.addBridges(bridges)
	if stack == d.stack {
		d.warnOfFiles(made.FileWarnings...)
	}
	d.askAboutAnonymousVolumes(ctx, plan)
	d.warnOfReturningContainers(ctx, plan)
	return plan, nil
}

func (d *deployment) clientInput(bridges []network.Summary) planner.ClientInput {
	input := planner.ClientInput{
		ResolveImage:          d.ResolveImage,
		KeepImagesAfterDown:   d.KeepImagesAfterDown,
		RequireRegistry:       d.RequireRegistry,
		RetryImages:           d.RetryImages,
		RenewAnonymousVolumes: d.RenewAnonymousVolumes,
		NoStartWarning:        d.NoStartWarning,
		IsPreview:             d.Preview != nil,
		OverridePorts:         d.stack.OverridePorts,
		SecretVariables:       d.stack.SecretVariables,
		EmptiedEnvFiles:       d.stack.EmptiedEnvFiles,
		AddressUsers:          d.stack.AddressUsers(),
		FileChanges:           map[string]string{},
		Lookups:               map[string]planner.Lookup{},
	}
	for _, m := range d.mounted {
		maps.Copy(input.FileChanges, m.Changes)
		if m.EmptyArchive != "" {
			input.EmptyArchives = append(input.EmptyArchives, m.EmptyArchive)
		}
	}
	for _, bridge := range bridges {
		input.NewNetworks = append(input.NewNetworks, network.CreateRequest{Name: bridge.Name, CreateOptions: overlayFor(bridge)})
	}
	return input
}

// askLeader returns the leader's plan. It asks registries about the images that the plan needs, and adds all answers to input.
func (d *deployment) askLeader(ctx context.Context, stack *compose.Stack, input *planner.ClientInput) (api.DeploymentPlan, error) {
	for {
		request, err := d.requestFor(ctx, stack, *input)
		if err != nil {
			return api.DeploymentPlan{}, err
		}
		made, err := d.cluster.PlanDeployment(ctx, stack.Name, request)
		if err != nil {
			return made, err
		}
		if len(made.Lookups) == 0 {
			input.ImageFacts = made.ImageFacts
			return made, nil
		}
		for _, image := range made.Lookups {
			if _, isAnswered := input.Lookups[image]; isAnswered {
				return made, fmt.Errorf("the leader asks about image %s again", image)
			}
			input.Lookups[image] = d.lookUp(ctx, image, request.RegistryAuth[image].Reveal())
		}
	}
}

// requestFor returns the request to plan or to deploy a stack.
func (d *deployment) requestFor(ctx context.Context, stack *compose.Stack, input planner.ClientInput) (api.DeploymentRequest, error) {
	request := d.newRequest()
	spec := planner.Spec{Stack: *stack, Client: input}
	spec.Services, spec.Inactive = slices.Clone(stack.Services), nil
	for i, s := range spec.Services {
		if s.Build != nil {
			// The leader only compares builds. The rest may be secret.
			spec.Services[i].Build = &compose.Build{Context: s.Build.Context, File: s.Build.File}
		}
	}
	var err error
	if request.RegistryAuth, err = d.registryAuth(ctx, stack); err != nil {
		return request, err
	}
	request.Stack, err = json.Marshal(spec)
	return request, err
}

// registryAuth returns the encoded credentials for the images of a stack, or nil without Options.RegistryAuth.
func (d *deployment) registryAuth(ctx context.Context, stack *compose.Stack) (map[string]secret.Value, error) {
	if d.RegistryAuth == nil {
		return nil, nil
	}
	auths := map[string]secret.Value{}
	for _, s := range stack.Services {
		image := planner.ImageOf(&s.Spec)
		if api.IsBuilt(image) {
			continue
		}
		auth, isKnown := d.auths[image]
		if !isKnown {
			encoded, err := d.RegistryAuth(ctx, image)
			if err != nil {
				return nil, err
			}
			auth = secret.New(encoded)
			d.auths[image] = auth
		}
		auths[image] = auth
	}
	return auths, nil
}
