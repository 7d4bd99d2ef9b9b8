package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// Plan returns what Deploy would do with a stack. It changes neither the cluster nor stack.
//
// It returns an error if objects that the stack needs are missing or invalid; compose.Problems finds their positions in
// the files. If the cluster would refuse a service, Plan returns the plan, and Plan.Refused has the reason.
func (d Deployer) Plan(ctx context.Context, stack *compose.Stack, options Options) (*Plan, error) {
	run, err := d.newSubmission(stack, options)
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
	index, err := run.cluster.StackIndex(ctx, stack.Name)
	if err != nil {
		return nil, err
	}
	builds, err := run.builder().planBuilds(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := run.plan(ctx, planInputs{mounted: run.mounted})
	if err != nil {
		return nil, err
	}
	if err := run.hideDeployedValues(ctx, plan); err != nil {
		return nil, err
	}
	plan.Index, plan.Notes = index.Index, slices.Concat(stack.Notes, plan.Notes)
	run.warnOfOrphans(plan)
	plan.describePaths(run.mounted)
	plan.addQuestions(open...)
	for i, c := range plan.Changes {
		if note := builds[c.Name]; note != "" && c.Kind == string(api.KindService) {
			plan.Changes[i].Notes = append(c.Notes, note)
		}
	}
	return plan, nil
}

// planInputs is what only one half of a deployment knows when it plans.
type planInputs struct {
	// mounted says what has become of the relative paths. Only the client has it.
	mounted []compose.MountedPath
	// isPinned is set on the leader, where the client has already chosen the specs. imageWarnings then has the client's
	// warnings about each service.
	isPinned      bool
	imageWarnings map[string][]string
}

// planner compares a stack with the cluster.
type planner struct {
	*deployment
	planInputs
	result *Plan

	// The field had holds the stack's services as they were before the deployment, by name. The field updates
	// holds the status of each service's last update.
	had     map[string]swarm.Service
	updates map[string]health.Update
	// rolledBack holds the images that each service was rolled back from.
	rolledBack map[string][]string
	// These are all networks, secrets and configs that the client can see.
	networks []network.Summary
	secrets  []swarm.Secret
	configs  []swarm.Config

	// created holds the objects that are created before the services, without data. Some may exist already.
	// A secret or config that gets a new version has placeholder data.
	created api.NewObjects
	// rebuilt caches, by image name, the pinned references of images that were rebuilt on the nodes.
	rebuilt map[string]string
	// resolved caches the answers of registries.
	resolved map[imageLookup]resolvedImage
	// compared caches the results of isSameImage.
	compared map[[2]string]bool
	// volumes caches the result of stackVolumes.
	volumes []api.VolumeStatus
	// generations holds the generation of each anonymous volume, by its prefix.
	generations map[string]string
	// renewed is the set of the services that are planned so far, and that are created or get new tasks.
	renewed map[string]bool
	// ownRefusals holds the reasons of refuseService, by service.
	ownRefusals map[string][]string
}

// newPlanner reads the stack's services, and decides in which order they change.
func (d *deployment) newPlanner(ctx context.Context) (*planner, error) {
	p := &planner{
		deployment:  d,
		result:      &Plan{Stack: d.stack.Name, stack: d.stack, ids: newObjectIDs()},
		had:         map[string]swarm.Service{},
		updates:     map[string]health.Update{},
		rolledBack:  map[string][]string{},
		renewed:     map[string]bool{},
		rebuilt:     map[string]string{},
		resolved:    map[imageLookup]resolvedImage{},
		compared:    map[[2]string]bool{},
		ownRefusals: map[string][]string{},
	}
	services, err := d.cluster.ServicesWithReasons(ctx, StackFilter(d.stack.Name))
	for _, s := range services {
		s.Spec = p.withoutMasks(s.Spec)
		p.had[s.Spec.Name] = s.Service
		p.result.existing = append(p.result.existing, s.Spec.Name)
		p.result.present = append(p.result.present, s.Spec)
		p.rolledBack[s.Spec.Name] = s.RolledBackImages
		p.updates[s.Spec.Name] = health.NewUpdate(s.UpdateStatus, s.Reason)
	}
	p.generations = currentGenerations(p.had)
	return p, err
}

// makePlan compares the stack with the services that the planner has read, and with the rest of the cluster.
func (p *planner) makePlan(ctx context.Context) (*Plan, error) {
	if err := p.anticipateIsolation(); err != nil {
		return nil, err
	}
	if err := p.listObjects(ctx); err != nil {
		return nil, err
	}
	if err := p.findReturning(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(p.check(ctx), p.checkLostMounts()); err != nil {
		return nil, err
	}
	if !p.isPinned {
		if err := p.checkFixedAddresses(ctx); err != nil {
			return nil, err
		}
	}
	// Services that --prune removes come first in the plan, because removing them frees ports and resources.
	// postponeRemovals may move them to the end.
	var checks []serviceCheck
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		if p.Prune && !p.stack.Defines(name) {
			checks = append(checks, p.removeService(p.had[name]))
		}
	}
	checks = append(checks, p.recreateJobs()...)
	p.planNetworks()
	if err := p.planSecrets(ctx); err != nil {
		return nil, err
	}
	p.askAboutEmptiedFiles()
	p.planConfigs()
	changed, err := p.planServices(ctx)
	if err != nil {
		return nil, err
	}
	if !p.isPinned {
		p.askAboutAnonymousVolumes(ctx)
		p.warnOfReturningContainers(ctx)
	}
	p.describeGroups()
	p.describeLeftovers()
	if !p.isPinned {
		p.refuseDatabasePorts()
		p.askAboutOverridePorts()
		p.warnOfRevertedChanges(ctx)
		p.warnOfChangedVariables(ctx)
		p.warnOfLostDomains(ctx)
	}
	if checks, err = p.planTakeovers(ctx, p.had, append(checks, changed...)); err != nil {
		return nil, err
	}
	if checks, err = p.postponeRemovals(ctx, checks); err != nil {
		return nil, err
	}
	p.created.Volumes = p.stack.Volumes
	return p.result, p.dryRun(ctx, checks)
}

// listObjects reads the networks, secrets and configs of the cluster.
func (p *planner) listObjects(ctx context.Context) (err error) {
	if p.networks, err = p.docker.NetworkList(ctx, network.ListOptions{}); err != nil {
		return err
	}
	if p.secrets, err = p.docker.SecretList(ctx, swarm.SecretListOptions{}); err != nil {
		return err
	}
	if p.configs, err = p.docker.ConfigList(ctx, swarm.ConfigListOptions{}); err != nil {
		return err
	}
	p.result.ids.addFiles(p.secrets, p.configs)
	return nil
}

// newVersionMark is placeholder data that tells the cluster's dry run that a secret or config will get a new
// version, so that services are checked with that version. Any data works as the placeholder. The real data
// is not sent, because it may be too large for one request.
const newVersionMark = "new"

// planSecrets adds the stack's secrets to the plan. The managers compare the data, because the API never
// returns the data of a secret.
func (p *planner) planSecrets(ctx context.Context) error {
	for _, o := range p.stack.Secrets {
		op := Operation{Verb: VerbCreate, Object: Object{api.KindSecret, o.Name, p.result.ids.secrets[o.Name]}, secret: &o}
		ahead := o
		ahead.Data = nil
		i := slices.IndexFunc(p.secrets, func(e swarm.Secret) bool { return e.Spec.Name == o.Name })
		if i < 0 {
			p.result.add(op, Create)
			p.created.Secrets = append(p.created.Secrets, ahead)
			continue
		}
		would, err := p.replaceFile(ctx, op, endpoint.ReplaceParams{DryRun: true})
		if err != nil {
			return fmt.Errorf("secret %s: %w", o.Name, err)
		}
		if would.ID == "" {
			ahead.Data = []byte(newVersionMark)
		}
		p.created.Secrets = append(p.created.Secrets, ahead)
		op.Verb = VerbUpdate
		switch {
		case would.ID == "" && len(would.Services) > 0:
			p.result.add(op, Replace, "content changed, used by "+strings.Join(would.Services, ", "))
		case would.ID == "":
			p.result.add(op, InPlace, "content changed, and no service uses it")
		case !maps.Equal(p.secrets[i].Spec.Labels, o.Labels):
			p.result.add(op, InPlace, "labels")
		default:
			op.Verb = VerbResend
			p.result.add(op, Unchanged)
		}
	}
	return nil
}

func (p *planner) planConfigs() {
	for _, o := range p.stack.Configs {
		op := Operation{Verb: VerbUpdate, Object: Object{api.KindConfig, o.Name, p.result.ids.configs[o.Name]}, config: &o}
		ahead := o
		ahead.Data = nil
		i := slices.IndexFunc(p.configs, func(e swarm.Config) bool { return e.Spec.Name == o.Name })
		switch {
		case i < 0:
			op.Verb = VerbCreate
			p.result.add(op, Create)
		case !bytes.Equal(p.configs[i].Spec.Data, o.Data) && !masking.IsMask(p.configs[i].Spec.Data):
			ahead.Data = []byte(newVersionMark)
			p.result.add(op, Replace, "content changed")
		case templateDriver(p.configs[i].Spec) != templateDriver(o):
			ahead.Data = []byte(newVersionMark)
			p.result.add(op, Replace, "template driver changed")
		case !maps.Equal(p.configs[i].Spec.Labels, o.Labels):
			p.result.add(op, InPlace, "labels")
		default:
			op.Verb = VerbResend
			p.result.add(op, Unchanged)
		}
		p.created.Configs = append(p.created.Configs, ahead)
	}
}

// usesNewVersion reports whether a service uses a secret or config that gets a new version.
func (p *planner) usesNewVersion(spec swarm.ServiceSpec) bool {
	box := spec.TaskTemplate.ContainerSpec
	for _, o := range p.created.Secrets {
		refers := func(r *swarm.SecretReference) bool { return r.SecretName == o.Name }
		if len(o.Data) > 0 && slices.ContainsFunc(box.Secrets, refers) {
			return true
		}
	}
	for _, o := range p.created.Configs {
		refers := func(r *swarm.ConfigReference) bool { return r.ConfigName == o.Name }
		if len(o.Data) > 0 && slices.ContainsFunc(box.Configs, refers) {
			return true
		}
	}
	return false
}

// removeService adds a step that removes a service to the deployment plan. The calling function must add the
// description of that step that users see.
func (p *planner) removeService(s swarm.Service) serviceCheck {
	p.result.operations = append(p.result.operations, Operation{Verb: VerbRemove, Object: Object{api.KindService, s.Spec.Name, s.ID}})
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: s.Spec.Name}}
	return serviceCheck{request: api.PreviewRequest{ID: s.ID, Remove: true, Spec: spec}}
}

// LeftoverNote returns the first note about a leftover, which names the flag that removes it.
func LeftoverNote(flag string) string {
	return "not in the Compose file: use " + flag + " to remove this service"
}

// IsLeftover reports whether a change is about a service that is not in the Compose file, and that the deployment keeps.
func (c Change) IsLeftover() bool { return c.leftover }

// describeLeftovers adds an entry to the deployment plan for each of the stack's existing services that is
// not in the Compose file. The entry says that the service is removed if pruning is enabled, and left
// unchanged otherwise.
func (p *planner) describeLeftovers() {
	for _, name := range slices.Sorted(maps.Keys(p.had)) {
		service := Object{Kind: api.KindService, Name: name}
		switch {
		case p.stack.Defines(name):
		case p.Prune:
			p.result.describe(service, Remove)
		default:
			p.result.describe(service, Unchanged, LeftoverNote("--prune"))
			p.result.Changes[len(p.result.Changes)-1].leftover = true
		}
	}
}

// planServices adds the Compose file's services to the deployment plan, and returns the service changes that
// the cluster must validate in a dry run.
func (p *planner) planServices(ctx context.Context) (checks []serviceCheck, err error) {
	// Plan the services in deployment order, because one service may claim a port or quota that another
	// service releases.
	order, err := p.order()
	if err != nil {
		return nil, err
	}
	for _, service := range order {
		op, err := p.serviceOperation(ctx, service)
		if err != nil {
			return nil, err
		}
		notes, err := p.completeSpec(ctx, op)
		if err != nil {
			return nil, err
		}
		spec, missing := p.result.ids.insert(op.service.Spec)
		c := Change{Kind: string(api.KindService), Name: spec.Name, Action: Create, Notes: slices.Concat(op.warnings, notes)}
		var check serviceCheck
		if op.ID != "" {
			var kept string
			if spec, kept = compose.Keep(spec, op.had.Spec); kept != "" {
				c.Notes = append(c.Notes, kept)
			}
			if c.compare(op.had.Spec, spec, p.updates[spec.Name], p.networks) {
				check.movesFrom = &op.had.Spec.Mode
			}
			if err := p.planJobRetry(ctx, &c, op.had); err != nil {
				return nil, err
			}
		}
		p.renewed[spec.Name] = c.Action == Create || c.Action == Replace || p.usesNewVersion(spec)
		if len(missing) > 0 {
			c.Notes = append(c.Notes, "with new: "+strings.Join(missing, ", "))
		}
		switch {
		case c.Action != Unchanged || p.usesNewVersion(spec):
			check.request = api.PreviewRequest{ID: op.ID, Spec: spec, RegistryAuth: op.auth}
			checks = append(checks, check)
		case op.auth.Reveal() != "" || len(compose.Differences(op.had.Spec, spec)) > 0: // Only the build receipt can differ here.
			op.Verb = VerbResend
		default:
			op.Verb = VerbKeep
		}
		p.result.operations = append(p.result.operations, op)
		p.result.Changes = append(p.result.Changes, c)
	}
	return checks, nil
}

// completeSpec makes the changes to a service's spec that depend on the state of the cluster, and returns notes for the plan.
func (p *planner) completeSpec(ctx context.Context, op Operation) (notes []string, err error) {
	if p.isPinned {
		return nil, nil
	}
	keptImage := p.avoidRolledBack(op)
	restarted, err := p.applyComposeRules(ctx, op)
	return slices.Concat(keptImage, restarted), err
}

// serviceOperation returns the operation that creates or updates a service, with its image pinned.
func (p *planner) serviceOperation(ctx context.Context, service compose.Service) (Operation, error) {
	service.Spec = copyOf(service.Spec)
	spec := &service.Spec
	image := spec.TaskTemplate.ContainerSpec.Image
	auth, err := p.registryAuth(ctx, image)
	if err != nil {
		return Operation{}, err
	}
	had, exists := p.had[spec.Name]
	spec.Labels = p.keepStopped(spec.Labels, had.Spec)
	op := Operation{Verb: VerbCreate, Object: Object{api.KindService, spec.Name, had.ID}, service: &service, had: had, auth: secret.New(auth)}
	if exists {
		op.Verb = VerbUpdate
	}
	switch {
	case p.isPinned:
		op.warnings = p.imageWarnings[spec.Name]
	case exists:
		op.warnings = p.image(ctx, &service, had.Spec, auth)
	case p.KeepImagesAfterDown && sameImage(*spec, p.result.returning[spec.Name]):
		op.warnings = p.imageAfterDown(ctx, &service, auth)
	case p.resolveMode(service) != ResolveNever && !api.IsBuilt(image):
		found := p.lookUp(ctx, spec, "", auth)
		found.pin(&spec.TaskTemplate)
		op.warnings = found.warnings
	}
	return op, nil
}

// compare compares an existing service with its desired spec, and records the planned action and the
// differences. It reports whether tasks may have to move to other nodes.
func (c *Change) compare(had, want swarm.ServiceSpec, last health.Update, networks []network.Summary) (mayMove bool) {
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
	if !specsDiffer(had, want) {
		return false
	}
	c.fileDifferences = compose.FileDifferences(had, want, networks)
	for _, diff := range compose.Differences(had, want) {
		switch {
		case diff.Replaces():
			c.Action = Replace
		case c.Action == Unchanged:
			c.Action = InPlace
		}
		mayMove = mayMove || diff.Moves()
		c.Differences = append(c.Differences, diff.String())
	}
	return mayMove
}

// templateDriver returns the name of a config's template driver, or "" if it has none.
func templateDriver(spec swarm.ConfigSpec) string {
	if spec.Templating == nil {
		return ""
	}
	return spec.Templating.Name
}

// specsDiffer reports whether two specs of a service differ in more than the record of how they were deployed.
func specsDiffer(had, want swarm.ServiceSpec) bool {
	had.Labels, want.Labels = api.WithoutBookkeeping(had.Labels), api.WithoutBookkeeping(want.Labels)
	return len(compose.Differences(had, want)) > 0
}
