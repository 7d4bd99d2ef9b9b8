package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/internal/api"
)

func deployFlags() flags.Set {
	return slices.Concat(gitFlags(), buildFlags(), previewFlags(), fileFlags(
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the stack services to converge"),
		flags.Uint("if-index", "Deploy only if the cluster is as \"stack plan\" saw it: the index it printed"),
		flags.Bool("prune", "", "Prune services that are no longer referenced"),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Var("resolve-image", "", "string", `Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`, resolveMode).WithDefault(`"always"`),
		flags.Duration("timeout", "Stop waiting after this time, with exit code 4").WithDefault("none"),
		flags.Bool("with-registry-auth", "", "Send registry authentication details to Swarm agents"),
	))
}

func resolveMode(value string) (string, error) {
	switch value {
	case "always", "changed", "never":
		return value, nil
	}
	//lint:ignore ST1005 Docker's words
	return "", fmt.Errorf("Invalid option %s for flag --resolve-image", value)
}

// deployment is one run of stack deploy.
type deployment struct {
	*command.CLI
	stack *compose.Stack
	// asPreview is nil unless the stack is a preview of another.
	asPreview *stackPreview
	resolve   string
	auth      bool
	// conditional deployments never overwrite the changes of others: see OnlyIf.
	conditional bool
	// had holds the stack's services before the deployment, networks the IDs of networks, both by name.
	had      map[string]swarm.Service
	networks map[string]string
	// created holds the objects that are created before the services, without data. Some may exist already.
	created api.NewObjects
	// failed holds the tasks that had ended before the deployment.
	failed map[string]bool
}

func runDeploy(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := checkGitFlags(in); err != nil {
		return notBegun(ctx, cli, namedStack(in), err)
	}
	if in.Changed("git") {
		return deployFromGit(ctx, cli, in)
	}
	stack, p, err := loadStack(ctx, cli, in)
	if err != nil {
		return notBegun(ctx, cli, namedStack(in), err)
	}
	d := newDeployment(cli, stack, in)
	d.asPreview = p
	return d.run(ctx, in)
}

// loadStack reads the stack that a command's arguments and flags name, and the preview that it is to become, if any.
func loadStack(ctx context.Context, cli *command.CLI, in command.Input) (*compose.Stack, *stackPreview, error) {
	files, name, err := stackOf(ctx, cli, in)
	if err != nil {
		return nil, nil, err
	}
	p, err := previewOf(in, name)
	if err != nil {
		return nil, nil, err
	}
	stack, err := files.load(ctx, p.stackName(name))
	return stack, p, err
}

func newDeployment(cli *command.CLI, stack *compose.Stack, in command.Input) *deployment {
	return &deployment{
		CLI: cli, stack: stack, auth: in.Bool("with-registry-auth"), conditional: in.Changed("if-index"),
		resolve: cmp.Or(in.Text("resolve-image"), "always"),
		had:     map[string]swarm.Service{}, networks: map[string]string{}, failed: map[string]bool{},
	}
}

// run deploys the stack, and waits for the result.
func (d *deployment) run(ctx context.Context, in command.Input) error {
	if err := requireManager(ctx, d.CLI); err != nil {
		return err
	}
	if d.conditional {
		if err := d.OnlyIf(ctx, d.stack.Name, flags.Get[uint64](in.Set, "if-index")); err != nil {
			return notBegun(ctx, d.CLI, d.stack.Name, err)
		}
	}
	d.warnIfFollowed(ctx)
	if err := d.beginPreview(ctx); err != nil {
		return notBegun(ctx, d.CLI, d.stack.Name, err)
	}
	err := d.build(ctx, in)
	if ctx.Err() != nil {
		return notBegun(ctx, d.CLI, d.stack.Name, cmp.Or(err, ctx.Err()))
	}
	release := d.beginRelease(ctx, in) // also after a failed build: a rollback must not take back the release before
	if err == nil {
		err = d.renewPreview(ctx)
	}
	if err == nil {
		err = d.prepare(ctx, in.Bool("prune"))
	}
	if err != nil {
		return release.end(ctx, err)
	}
	w := watch{
		deployment: d, quiet: in.Bool("quiet"), detach: in.Bool("detach"),
		timeout: flags.Get[time.Duration](in.Set, "timeout"),
	}
	return release.end(ctx, w.run(ctx))
}

// requireManager returns an error if this node is not a manager.
func requireManager(ctx context.Context, cli *command.CLI) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return err
	}
	if !info.Swarm.ControlAvailable {
		return errors.New(`this node is not a swarm manager. Use "shoal swarm init" or "shoal swarm join" to connect this node to swarm and try again`)
	}
	return nil
}

// prepare checks the deployment and creates everything that the services need.
func (d *deployment) prepare(ctx context.Context, prune bool) error {
	services, err := d.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack(d.stack.Name)})
	if err != nil {
		return err
	}
	for _, service := range services {
		d.had[service.Spec.Name] = service
	}
	d.order()
	if err := d.check(ctx); err != nil {
		return err
	}
	if err := d.preview(ctx, prune); err != nil {
		return err
	}
	if len(d.had) > 0 {
		tasks, err := d.Client.TaskList(ctx, swarm.TaskListOptions{Filters: ofStack(d.stack.Name)})
		if err != nil {
			return err
		}
		for _, t := range tasks {
			d.failed[t.ID] = api.Terminal(t.Status.State)
		}
	}
	if d.Checkout != nil {
		d.Checkout.Began = true
	}
	if prune {
		if err := d.prune(ctx); err != nil {
			return err
		}
	}
	for _, step := range []func(context.Context) error{d.createNetworks, d.createSecrets, d.createConfigs, d.referTo} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// prune removes services that the file does not contain.
func (d *deployment) prune(ctx context.Context) error {
	var gone parts
	for name, service := range d.had {
		if !d.stack.Has(name) {
			gone.services = append(gone.services, service)
		}
	}
	slices.SortFunc(gone.services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return removeParts(ctx, d.CLI, gone)
}

func (d *deployment) createNetworks(ctx context.Context) error {
	existing, err := d.Client.NetworkList(ctx, network.ListOptions{Filters: ofStack(d.stack.Name)})
	if err != nil {
		return err
	}
	for _, n := range existing {
		d.networks[n.Name] = n.ID
	}
	for _, n := range d.stack.Networks {
		if i := slices.IndexFunc(existing, func(e network.Summary) bool { return e.Name == n.Name }); i >= 0 {
			d.Warn(keptSettings(existing[i], n))
			if gainsIPv6(existing[i], n) {
				fmt.Fprintln(d.Out, "Updating network", n.Name)
				if err := d.Ask(ctx, http.MethodPost, "/shoal/networks/"+existing[i].ID+"/enable-ipv6", nil, nil); d.Wrote(err) != nil {
					return fmt.Errorf("failed to update network %s: %w", n.Name, err)
				}
			}
			continue
		}
		fmt.Fprintln(d.Out, "Creating network", n.Name)
		made, err := d.Client.NetworkCreate(ctx, n.Name, n.Options)
		if d.Wrote(err) != nil {
			return fmt.Errorf("failed to create network %s: %w", n.Name, err)
		}
		d.networks[n.Name] = made.ID
	}
	return nil
}

// createSecrets creates missing secrets and updates the others. Only the cluster can tell whether the data is new and
// which services use it, as the API never returns a secret's data.
func (d *deployment) createSecrets(ctx context.Context) error {
	for _, spec := range d.stack.Secrets {
		found, _, err := d.Client.SecretInspectWithRaw(ctx, spec.Name)
		switch {
		case err == nil:
			if err := d.newVersion(ctx, "secret", found.ID, asConfig(spec)); err != nil {
				return fmt.Errorf("failed to update secret %s: %w", spec.Name, err)
			}
		case errdefs.IsNotFound(err):
			fmt.Fprintln(d.Out, "Creating secret", spec.Name)
			if _, err := d.Client.SecretCreate(ctx, spec); d.Wrote(err) != nil {
				return fmt.Errorf("failed to create secret %s: %w", spec.Name, err)
			}
		default:
			return err
		}
	}
	return nil
}

func (d *deployment) createConfigs(ctx context.Context) error {
	for _, spec := range d.stack.Configs {
		found, _, err := d.Client.ConfigInspectWithRaw(ctx, spec.Name)
		switch {
		case err == nil:
			if err := d.newVersion(ctx, "config", found.ID, spec); err != nil {
				return fmt.Errorf("failed to update config %s: %w", spec.Name, err)
			}
		case errdefs.IsNotFound(err):
			fmt.Fprintln(d.Out, "Creating config", spec.Name)
			if _, err := d.Client.ConfigCreate(ctx, spec); d.Wrote(err) != nil {
				return fmt.Errorf("failed to create config %s: %w", spec.Name, err)
			}
		default:
			return err
		}
	}
	return nil
}

func sameLabels(a, b map[string]string) bool {
	if len(a) != len(b) {
		return false
	}
	for key, value := range a {
		if other, ok := b[key]; !ok || other != value {
			return false
		}
	}
	return true
}

// newVersion updates a secret or config from the file. New data becomes a new version, which this deployment then
// updates the services to; rolling back a service returns it to the old version.
func (d *deployment) newVersion(ctx context.Context, kind, id string, spec swarm.ConfigSpec) error {
	made, err := newFileVersion(ctx, d.CLI, kind, id, "stay=1", spec)
	if d.Wrote(err) != nil {
		return err
	}
	if made.ID != id {
		fmt.Fprintf(d.Out, "Updating %s %s to version %d\n", kind, spec.Name, made.Version)
	}
	return nil
}

func asConfig(s swarm.SecretSpec) swarm.ConfigSpec {
	return swarm.ConfigSpec{Annotations: s.Annotations, Data: s.Data, Templating: s.Templating}
}

// replaced is the result of updating a secret or config, or of a dry run.
type replaced struct {
	ID       string
	Version  uint64
	Services []string
}

// newFileVersion sets the data, labels and template driver of a secret or config to exactly those in the file.
func newFileVersion(ctx context.Context, cli *command.CLI, kind, id, how string, spec swarm.ConfigSpec) (made replaced, err error) {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	if spec.Templating == nil {
		spec.Templating = &swarm.Driver{} // removes the current driver; nil would keep it
	}
	err = cli.Ask(ctx, http.MethodPost, "/shoal/"+kind+"s/"+id+"/replace?"+how, spec, &made)
	return made, err
}

// referTo replaces the names of other objects with their IDs.
func (d *deployment) referTo(ctx context.Context) error {
	secrets, configs, err := ObjectIDs(ctx, d.CLI)
	if err != nil {
		return err
	}
	return refer(d.stack, secrets, configs, d.networks)
}

// ObjectIDs returns the IDs of all secrets and configs by name.
func ObjectIDs(ctx context.Context, cli *command.CLI) (secrets, configs map[string]string, err error) {
	secrets, configs = map[string]string{}, map[string]string{}
	secretList, err := cli.Client.SecretList(ctx, swarm.SecretListOptions{})
	if err != nil {
		return nil, nil, err
	}
	for _, o := range secretList {
		secrets[o.Spec.Name] = o.ID
	}
	configList, err := cli.Client.ConfigList(ctx, swarm.ConfigListOptions{})
	if err != nil {
		return nil, nil, err
	}
	for _, o := range configList {
		configs[o.Spec.Name] = o.ID
	}
	return secrets, configs, nil
}

func refer(stack *compose.Stack, secrets, configs, networks map[string]string) error {
	for _, service := range stack.Services {
		task := &service.Spec.TaskTemplate
		for _, r := range task.ContainerSpec.Secrets {
			if r.SecretID = secrets[r.SecretName]; r.SecretID == "" {
				return fmt.Errorf("secret not found: %s", r.SecretName)
			}
		}
		for _, r := range task.ContainerSpec.Configs {
			if r.ConfigID = configs[r.ConfigName]; r.ConfigID == "" {
				return fmt.Errorf("config not found: %s", r.ConfigName)
			}
		}
		if spec := task.ContainerSpec.Privileges.CredentialSpec; spec != nil && spec.Config != "" {
			if spec.Config = configs[spec.Config]; spec.Config == "" {
				return errors.New("the config of a credential spec was not found")
			}
		}
		for i, n := range task.Networks {
			if id := networks[n.Target]; id != "" {
				task.Networks[i].Target = id
			}
		}
	}
	return nil
}
