package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func runCreate(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	service, err := spec.Create(in.Set, in.Args)
	if err != nil {
		return err
	}
	task := &service.TaskTemplate
	if err := networkIDs(ctx, cli, task.Networks); err != nil {
		return err
	}
	if task.ContainerSpec.Secrets, err = secrets(ctx, cli, flags.Get[[]spec.File](in.Set, "secret")); err != nil {
		return err
	}
	if task.ContainerSpec.Configs, err = configs(ctx, cli, flags.Get[[]spec.File](in.Set, "config")); err != nil {
		return err
	}
	if err := credentialSpec(ctx, cli, task.ContainerSpec); err != nil {
		return err
	}
	var options swarm.ServiceCreateOptions
	if in.Bool("with-registry-auth") {
		if options.EncodedRegistryAuth, err = registry.Auth(ctx, task.ContainerSpec.Image); err != nil {
			return err
		}
	}
	var unpinned []string
	if !in.Bool("no-resolve-image") {
		unpinned = PinImage(ctx, cli, task, options.EncodedRegistryAuth)
	}
	response, err := api.ServiceCreate(ctx, service, options)
	if err != nil {
		return err
	}
	cli.Warn(append(unpinned, response.Warnings...))
	fmt.Fprintln(cli.Out, response.ID)
	if in.Bool("detach") {
		return nil
	}
	return wait(ctx, cli, manage.Change{Service: response.ID}, cmp.Or(service.Name, response.ID), in.Bool("quiet"))
}

func runUpdate(ctx context.Context, cli *command.CLI, in command.Input) error {
	switch {
	case in.Bool("promote") && in.Bool("abort"):
		return errors.New("--promote and --abort are mutually exclusive")
	case in.Bool("promote") || in.Bool("abort"):
		return endCanary(ctx, cli, in, in.Bool("promote"))
	case in.Changed("canary"):
		return observe.Retry(func() error { return runCanary(ctx, cli, in) })
	}
	name := in.Args[0]
	var options swarm.ServiceUpdateOptions
	var unpinned []string
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	m.Confirm = cli.Confirmer(in)
	same := manage.Unchanged()
	made, _, err := m.ChangeService(ctx, name, &options, func(now *swarm.Service) (_ string, err error) {
		current := specs.ImageOf(&now.Spec)
		if in.Bool("rollback") {
			if err := errors.Join(onlyRollback(in.Set), same(now)); err != nil {
				return "", err
			}
			options.Rollback = "previous"
		} else {
			if err := updateSpec(ctx, cli, in.Set, &now.Spec); err != nil {
				return "", err
			}
		}
		task := &now.Spec.TaskTemplate
		if in.Bool("with-registry-auth") {
			if options.EncodedRegistryAuth, err = registry.Auth(ctx, task.ContainerSpec.Image); err != nil {
				return "", err
			}
		} else {
			// Keep using the credentials stored with the current spec.
			options.RegistryAuthFrom = swarm.RegistryAuthFromSpec
		}
		switch {
		case !in.Changed("image"):
		case in.Bool("no-resolve-image"):
			PinRebuilt(ctx, cli, task.ContainerSpec)
		default:
			unpinned, err = deploy.RepinImage(ctx, cli.Client, cli.Cluster(), task, current, options.EncodedRegistryAuth)
		}
		return "", err
	})
	cli.Warn(unpinned)
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, name)
	if in.Bool("detach") {
		return nil
	}
	return wait(ctx, cli, made, name, in.Bool("quiet"))
}

// onlyRollback rejects flags that change the service spec when --rollback is given, because the rollback
// would discard those changes.
func onlyRollback(f flags.Set) error {
	for _, flag := range f {
		switch flag.Long {
		case "rollback", "detach", "quiet", "with-registry-auth", "yes":
		default:
			if flag.IsSet() {
				return errors.New("other flags may not be combined with --rollback")
			}
		}
	}
	return nil
}

// updateSpec applies the flags of "service update" to a spec.
func updateSpec(ctx context.Context, cli *command.CLI, f flags.Set, service *swarm.ServiceSpec) error {
	if err := spec.Update(f, service); err != nil {
		return err
	}
	return updateReferences(ctx, cli, f, &service.TaskTemplate)
}

// updateReferences applies the flags that refer to other cluster objects: secrets, configs and networks.
func updateReferences(ctx context.Context, cli *command.CLI, f flags.Set, task *swarm.TaskSpec) error {
	c := task.ContainerSpec
	if f.AnyChanged("secret-add", "secret-rm") {
		added, err := secrets(ctx, cli, flags.Get[[]spec.File](f, "secret-add"))
		if err != nil {
			return err
		}
		c.Secrets = spec.EditSecrets(c.Secrets, added, f.List("secret-rm"))
	}
	if f.AnyChanged("config-add", "config-rm") {
		added, err := configs(ctx, cli, flags.Get[[]spec.File](f, "config-add"))
		if err != nil {
			return err
		}
		c.Configs = spec.EditConfigs(c.Configs, added, f.List("config-rm"))
	}
	if f.Changed("credential-spec") {
		if err := credentialSpec(ctx, cli, c); err != nil {
			return err
		}
	}
	if !f.AnyChanged("network-add", "network-rm") {
		return nil
	}
	added := flags.Get[[]swarm.NetworkAttachmentConfig](f, "network-add")
	called := make([]string, len(added))
	for i, n := range added {
		called[i] = n.Target
	}
	if err := networkIDs(ctx, cli, added); err != nil {
		return err
	}
	names := map[string]string{}
	for i, n := range added {
		names[n.Target] = called[i]
	}
	var gone []swarm.NetworkAttachmentConfig
	for _, name := range f.List("network-rm") {
		gone = append(gone, swarm.NetworkAttachmentConfig{Target: name})
	}
	if err := networkIDs(ctx, cli, gone); err != nil {
		return err
	}
	var ids []string
	for _, n := range gone {
		ids = append(ids, n.Target)
	}
	networks, err := spec.EditNetworks(task.Networks, added, ids, names)
	task.Networks = networks
	return err
}

// networkIDs replaces network names with their IDs.
func networkIDs(ctx context.Context, cli *command.CLI, networks []swarm.NetworkAttachmentConfig) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	for i := range networks {
		found, err := api.NetworkInspect(ctx, networks[i].Target, network.InspectOptions{Scope: "swarm"})
		if err != nil {
			return err
		}
		networks[i].Target = found.ID
	}
	return nil
}

// networkNames maps the IDs of a service's networks to their names, for display. An ID that cannot be
// resolved maps to itself.
func networkNames(ctx context.Context, cli *command.CLI, service swarm.Service) map[string]string {
	names := map[string]string{}
	for _, n := range service.Spec.TaskTemplate.Networks {
		names[n.Target] = n.Target
		if found, err := cli.Client.NetworkInspect(ctx, n.Target, network.InspectOptions{Scope: "swarm"}); err == nil {
			names[n.Target] = found.Name
		}
	}
	return names
}

func secrets(ctx context.Context, cli *command.CLI, files []spec.File) ([]*swarm.SecretReference, error) {
	if len(files) == 0 {
		return nil, nil
	}
	api, err := cli.API()
	if err != nil {
		return nil, err
	}
	found, err := api.SecretList(ctx, swarm.SecretListOptions{Filters: named(files)})
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for _, secret := range found {
		ids[secret.Spec.Name] = secret.ID
	}
	return spec.Secrets(files, ids)
}

func configs(ctx context.Context, cli *command.CLI, files []spec.File) ([]*swarm.ConfigReference, error) {
	if len(files) == 0 {
		return nil, nil
	}
	ids, err := configIDs(ctx, cli, named(files))
	if err != nil {
		return nil, err
	}
	return spec.Configs(files, ids)
}

func configIDs(ctx context.Context, cli *command.CLI, which filters.Args) (map[string]string, error) {
	api, err := cli.API()
	if err != nil {
		return nil, err
	}
	found, err := api.ConfigList(ctx, swarm.ConfigListOptions{Filters: which})
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for _, config := range found {
		ids[config.Spec.Name] = config.ID
	}
	return ids, nil
}

// credentialSpec replaces the name of the config that holds a credential spec with the config's ID. It also
// adds the config to the container spec as a runtime reference, which is not mounted as a file.
func credentialSpec(ctx context.Context, cli *command.CLI, c *swarm.ContainerSpec) error {
	if c.Privileges == nil || c.Privileges.CredentialSpec == nil || c.Privileges.CredentialSpec.Config == "" {
		return nil
	}
	name := c.Privileges.CredentialSpec.Config
	ids, err := configIDs(ctx, cli, filters.NewArgs(filters.Arg("name", name)))
	if err != nil {
		return err
	}
	id, ok := ids[name]
	if !ok {
		return fmt.Errorf("config not found: %s", name)
	}
	c.Privileges.CredentialSpec.Config = id
	c.Configs = append(c.Configs, &swarm.ConfigReference{Runtime: &swarm.ConfigReferenceRuntimeTarget{}, ConfigID: id, ConfigName: name})
	return nil
}

// named returns a filter for the names of the given secrets or configs. The server matches name prefixes, so
// callers must pick the exact match.
func named(files []spec.File) filters.Args {
	args := filters.NewArgs()
	for _, f := range files {
		args.Add("name", f.Source)
	}
	return args
}
