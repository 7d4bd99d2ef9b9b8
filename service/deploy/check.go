package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Both deployments and plans are validated before anything is created, because a deployment must not fail halfway.

// check returns an error for each part of the stack that the cluster would reject, with its line number in
// the stack files.
func (p *planner) check(ctx context.Context) error {
	isLimited := func() bool {
		rights, err := p.cluster.CallerRights(ctx)
		return err == nil && !rights.All
	}
	return errors.Join(p.externalNetworks(ctx), p.newObjects(ctx), p.externalFiles(p.result.ids.secrets, p.result.ids.configs, isLimited))
}

// externalNetworks checks that the stack's external networks exist. The Docker engine's predefined networks
// exist on every node.
func (p *planner) externalNetworks(ctx context.Context) error {
	var wrong error
	for _, name := range p.stack.External {
		if own, ok := api.Predefined(name); ok {
			p.result.ids.networks[name] = own.ID
			continue
		}
		if !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		found, err := p.docker.NetworkInspect(ctx, name, network.InspectOptions{Scope: "swarm"})
		local, isLocal := p.findLocalNetwork(name)
		switch {
		case errdefs.IsNotFound(err) && isLocal:
			wrong = errors.Join(wrong, p.planLocalNetwork(ctx, local))
		case errdefs.IsNotFound(err) && p.stack.Semantics == compose.ComposeSemantics:
			wrong = errors.Join(wrong, p.stack.ErrorAt("network", name, "network %q is declared as external, but could not be found: "+
				`create it with "shoal network create -d overlay --attachable %[1]s"`, name))
		case errdefs.IsNotFound(err):
			wrong = errors.Join(
				wrong,
				p.stack.ErrorAt(
					"network",
					name,
					"network %q is declared as external, but could not be found. You need to create a swarm-scoped network before the stack is deployed",
					name,
				),
			)
		case err != nil:
			return err
		case found.Scope != "swarm":
			wrong = errors.Join(
				wrong,
				p.stack.ErrorAt("network", name, "network %q is declared as external, but it is not in the right scope: %q instead of \"swarm\"", name, found.Scope),
			)
		}
		p.result.ids.networks[name] = found.ID
	}
	return wrong
}

// newObjects validates the networks, secrets and configs that the deployment will create, and checks that no
// network name is already in use outside the stack.
func (p *planner) newObjects(ctx context.Context) error {
	var wrong []error
	for _, n := range p.stack.Networks {
		switch has, exists := p.findNetwork(n.Name); {
		case !exists:
			p.created.Networks = append(p.created.Networks, network.CreateRequest{Name: n.Name, CreateOptions: n.Options})
		case has.Labels[compose.LabelNamespace] != p.stack.Name:
			wrong = append(wrong, p.stack.ErrorAt("network", n.Name,
				"network with name %s already exists, and does not belong to this stack: choose another name, or declare it as external", n.Name))
		}
	}
	questions := []api.NewObjects{{Networks: p.created.Networks}}
	for _, o := range p.stack.Secrets { // Send one secret per request, because secrets may be large.
		questions = append(questions, api.NewObjects{Secrets: []swarm.SecretSpec{o}})
	}
	for _, o := range p.stack.Configs {
		questions = append(questions, api.NewObjects{Configs: []swarm.ConfigSpec{o}})
	}
	for _, objects := range questions {
		refused, err := p.cluster.DryRunObjects(ctx, objects)
		if err != nil {
			return err
		}
		for _, r := range refused {
			wrong = append(wrong, p.stack.ErrorAt(string(r.Kind), r.Name, "%s %s: %s", r.Kind, r.Name, r.Reason))
		}
	}
	return errors.Join(wrong...)
}

// externalFiles checks the existence of the secrets and configs that the stack uses but does not create.
// isLimited reports whether the caller may be unable to see some of them.
func (p *planner) externalFiles(secrets, configs map[string]string, isLimited func() bool) error {
	var wrong []error
	reported := map[string]bool{}
	need := func(kind, name string, there map[string]string) {
		if there[name] == "" && !reported[kind+" "+name] && !p.stack.Makes(kind, name) {
			reported[kind+" "+name] = true
			hint := fmt.Sprintf(`create it with "shoal %s create %s FILE"`, kind, name)
			if isLimited() {
				hint += fmt.Sprintf(`; if it exists, a token that is limited to a stack needs "--allow %s:%s"`, kind, name)
			}
			wrong = append(wrong, p.stack.ErrorAt(kind, name, "%s %q is declared as external, but could not be found (%s)", kind, name, hint))
		}
	}
	for _, service := range p.stack.Services {
		box := service.Spec.TaskTemplate.ContainerSpec
		for _, r := range box.Secrets {
			need("secret", r.SecretName, secrets)
		}
		for _, r := range box.Configs {
			need("config", r.ConfigName, configs)
		}
	}
	return errors.Join(wrong...)
}

// serviceCheck is a planned change to one service, which is sent to the cluster for validation in a dry run.
type serviceCheck struct {
	request api.PreviewRequest
	// movesFrom is the service's current mode if the change may move its tasks to other nodes; otherwise nil.
	movesFrom *swarm.ServiceMode
}

// dryRun asks the cluster to validate the planned service changes without applying them, and adds the
// cluster's responses to the deployment plan.
func (p *planner) dryRun(ctx context.Context, checks []serviceCheck) error {
	var requests []api.PreviewRequest
	for _, check := range checks {
		requests = append(requests, check.request)
	}
	previews, err := p.previews(ctx, requests)
	if err != nil {
		return err
	}
	for i, preview := range previews {
		request := checks[i].request
		name := request.Spec.Name
		if preview.Refused != "" {
			p.result.refusals = append(p.result.refusals, p.stack.ErrorAt("service", name, "service %s: %s", name, preview.Refused))
		}
		p.takeQuestions(&preview)
		// A rollback removes a service and creates it again if its mode differs, so a name can have two changes.
		described := slices.IndexFunc(p.result.Changes, func(c Change) bool {
			return c.Kind == string(api.KindService) && c.Name == name && (c.Action == Remove) == request.Remove
		})
		p.result.Changes[described].addPreview(checks[i], preview)
	}
	err = p.refuseLostRoutes(ctx)
	p.showRefusals()
	return err
}

// addPreview adds the result of the cluster's dry run to a planned change. It corrects the planned action,
// such as replacing tasks, if the dry run shows a different effect.
func (c *Change) addPreview(check serviceCheck, preview api.Preview) {
	switch {
	case preview.Refused != "":
	case c.Action == Remove && len(preview.Volumes) == 0:
		return
	case c.Action == Unchanged:
		return // The deployment plan's entry for the changed secret or config already says that the service's tasks are replaced.
	}
	c.Preview = &preview
	if check.movesFrom != nil && c.Action == InPlace && moves(*check.movesFrom, check.request.Spec.Mode, preview) {
		c.Action = Replace
	}
	if c.Action == Create || c.Action == Replace {
		c.Notes = append(c.Notes, taskNotes(&check.request.Spec)...)
	}
	if preview.Starts != "" && c.Action == Replace {
		c.Action = InPlace // The service's running tasks are not affected.
	}
}

// moves reports whether an update replaces tasks because they can no longer stay on their nodes. Tasks that
// are only added by scaling do not count.
func moves(had, want swarm.ServiceMode, p api.Preview) bool {
	if had.Replicated == nil || want.Replicated == nil {
		return len(p.Nodes) > 0
	}
	return p.Kept < min(api.Replicas(had), api.Replicas(want))
}

// previews asks the cluster for a dry run of service changes. The dry run assumes that the stack's networks,
// secrets and configs have already been created.
func (p *planner) previews(ctx context.Context, wishes []api.PreviewRequest) (previews []api.Preview, err error) {
	if len(wishes) == 0 {
		return nil, nil
	}
	wishes[0].New = &p.created
	if err := tooMany(wishes); err != nil {
		return nil, err
	}
	previews, err = p.cluster.DryRunServices(ctx, wishes)
	if errdefs.IsNotImplemented(err) {
		// A leader before api.Version07 has neither these fields nor the checks that they affect.
		p.created.Volumes = nil
		for i := range wishes {
			wishes[i].Restores = false
		}
		previews, err = p.cluster.DryRunServices(ctx, wishes)
	}
	if err == nil && len(previews) != len(wishes) {
		err = fmt.Errorf("requested a dry run for %d services, but the cluster returned %d results", len(wishes), len(previews))
	}
	return previews, err
}

// tooMany returns an error if there are more service changes than the cluster accepts in one dry run. The
// changes cannot be split into several requests, because one service may take over a resource that another
// service releases.
func tooMany(wishes []api.PreviewRequest) error {
	const remedy = "deploy some of the services first, with a file that contains only those services, or split the stack into several stacks"
	if n := len(wishes); n > api.MaxPreviews {
		return fmt.Errorf("%d services of the stack would change, but at most %d can change at once: %s", n, api.MaxPreviews, remedy)
	}
	body, err := json.Marshal(wishes)
	if err == nil && len(body) > api.MaxBody {
		err = fmt.Errorf(
			"the specs of the %d changed services total %.1f MiB, but at most %d MiB can be sent at once: %s",
			len(wishes),
			float64(len(body))/(1<<20),
			api.MaxBody>>20,
			remedy,
		)
	}
	return err
}

// taskNotes lists what nodes add to the new tasks of a service: variables from secrets, and lifecycle hooks.
func taskNotes(spec *swarm.ServiceSpec) []string {
	listed, _ := api.SecretVariablesOf(spec)
	return append(api.DescribeVariables(listed), api.DescribeHooks(spec.Labels)...)
}
