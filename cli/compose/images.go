package compose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// This file has the commands that prepare images for the next "up". Neither changes a service.

func buildCommand() command.Spec {
	return command.Spec{
		Name: "build", Args: "[SERVICE...]", Usage: `Build images on the nodes, for the next "up" or "run"`, Arity: command.AnyNumber, Run: runBuild,
		Flags: withRefusedFlags("build", pick([]string{"no-cache", "quiet", "allow-secret-commands"},
			flags.List("build-arg", "", "Set a build argument until the next build: NAME=VALUE, or NAME to take the value from your environment"),
			flags.Bool("pull", "", "Look for newer base images"),
			flags.Bool("with-dependencies", "", "Also build the services that the named services depend on"),
			ignored("parallel"), ignored("compress"), ignored("force-rm"), ignored("no-rm"), ignoredValue("memory", "m"),
			flags.Text("progress", "", "").Hide(),
		)...),
		Examples: []command.Example{example("Build with newer base images", "build --pull web")},
	}
}

func runBuild(ctx context.Context, cli *command.CLI, in command.Input) error {
	pairs, err := variables(in, "build-arg")
	if err != nil {
		return err
	}
	note := stack.BuiltImage{Args: map[string]string{}, IsFresh: true} // Even a plain build may find a changed base image.
	note.IsPulled = in.Bool("pull")
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		note.Args[name] = value
	}
	selection := withFlag(command.Input{Set: in.Without("pull"), Args: in.Args}, "build")
	if !in.Bool("with-dependencies") {
		selection = withFlag(selection, "no-deps")
	}
	hooks := stack.UpHooks{NoRelease: true, DeploysNothing: true, Edit: func(d stack.Deployment) error {
		d.Options.Build.Pull = in.Bool("pull")
		err := build(ctx, cli, d, note)
		d.Stack.Services = nil
		return err
	}}
	return asComposeError(ctx, stack.Up(ctx, cli, selection, hooks))
}

func build(ctx context.Context, cli *command.CLI, d stack.Deployment, note stack.BuiltImage) error {
	prepared, err := stack.ReadPrepared(cli, d.Stack.Name)
	if err != nil {
		return err
	}
	services := filter(d.Stack.Services, func(s compose.Service) bool { return s.Build != nil })
	if len(services) == 0 {
		cli.Warnf("no services to build")
		return nil
	}
	for _, s := range services {
		stack.AddBuildArgs(s.Build, note.Args)
		own := note
		own.IsPulled = note.IsPulled || prepared.Built[s.Spec.Name].IsPulled
		prepared.Built[s.Spec.Name] = own
	}
	if _, err := d.Deployer.Build(ctx, d.Stack, d.Options); err != nil {
		return err
	}
	return prepared.Save()
}

func pullCommand() command.Spec {
	return command.Spec{
		Name: "pull", Args: "[SERVICE...]", Usage: `Look for newer images, for the next "up" or "run"`, Arity: command.AnyNumber, Run: runPull,
		Flags: flags.Set{
			flags.Bool("ignore-pull-failures", "", "Warn about images that cannot be pulled, and succeed"),
			flags.Bool("include-deps", "", "Also pull the services that the named services depend on"),
			flags.Var("policy", "", "string", `With "missing", skip the services that run their image already`, flags.OneOf([]string{"missing", "always"})),
			flags.Bool("quiet", "q", "Suppress progress output"),
			ignored("ignore-buildable"), ignored("parallel"), ignored("no-parallel"),
		},
		Examples: []command.Example{{Purpose: "Update an application", Command: "shoal compose pull && shoal compose up -d"}},
	}
}

func runPull(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, _, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if p.Outline == nil {
		return errors.New(`"pull" needs the Compose files: check them with "shoal compose config"`)
	}
	prepared, err := stack.ReadPrepared(cli, p.Stack)
	if err != nil {
		return err
	}
	down, err := deploy.Deployer{Cluster: cli.Cluster()}.DownServices(ctx, p.Stack)
	if err != nil {
		return err
	}
	var failed error
	for _, o := range outlinesOf(p.Outline, in.Args, in.Bool("include-deps")) {
		result, err := p.pull(ctx, o, down[compose.ServiceName(p.Stack, o.Key)], in.Text("policy"), prepared)
		switch {
		case err == nil:
			fmt.Fprintf(cli.Out, "%s: %s\n", o.Key, result)
		case in.Bool("ignore-pull-failures"):
			cli.Warnf("%s: cannot pull %s: %s", o.Key, o.Image, cli.Explain(err))
		default:
			failed = errors.Join(failed, fmt.Errorf("%s: cannot pull %s: %w", o.Key, o.Image, err))
		}
	}
	return asComposeError(ctx, errors.Join(failed, prepared.Save()))
}

// outlinesOf returns the named services, or those of the enabled profiles.
func outlinesOf(all []compose.ServiceOutline, names []string, withDependencies bool) []compose.ServiceOutline {
	names = slices.Clone(names)
	for i := 0; withDependencies && i < len(names); i++ {
		for _, o := range filter(all, func(o compose.ServiceOutline) bool { return o.Key == names[i] }) {
			for _, d := range filter(o.After, func(d compose.Dependency) bool { return !slices.Contains(names, d.Key) }) {
				names = append(names, d.Key)
			}
		}
	}
	return filter(all, func(o compose.ServiceOutline) bool {
		return slices.Contains(names, o.Key) || len(names) == 0 && o.Enabled
	})
}

// pull looks up the image of a service, and has a node download it. It returns the result for the user. last is the spec
// of the service if "down" has removed it.
func (p *project) pull(
	ctx context.Context, o compose.ServiceOutline, last swarm.ServiceSpec, policy string, prepared *stack.Prepared,
) (string, error) {
	s := p.find(o.Key)
	if s != nil {
		last = s.Spec
	}
	hasTag := last.Name != "" && last.Labels[compose.LabelImage] == o.Image
	switch {
	case o.HasBuild || slices.ContainsFunc(p.Outline, func(other compose.ServiceOutline) bool { return other.HasBuild && other.Image == o.Image }):
		return "skipped, because its image is built", nil
	case o.Pull == compose.PullNever:
		return "skipped, because its pull_policy is never", nil
	case hasTag && policy == "missing":
		return "skipped, because the service has its image", nil
	}
	auth, _ := registry.Auth(ctx, o.Image) // Public images, and those for which the cluster has a login, need no credentials.
	pinned, err := p.lookUp(ctx, o.Image, auth)
	if err != nil || last.Name == "" {
		return "found " + pinned, err
	}
	delete(prepared.Pulled, last.Name)
	running := last.TaskTemplate.ContainerSpec.Image
	if digestOf(running) == digestOf(pinned) || hasTag && deploy.IsSameImage(ctx, p.cli.Cluster(), running, pinned, auth) {
		return o.Image + " is up to date", nil
	}
	prepared.Pulled[last.Name] = stack.PulledImage{Written: o.Image, From: running, To: pinned}
	if s == nil {
		return "found " + pinned + `, which the next "up" deploys`, nil
	}
	// The download only saves time later. It can fail where "up" succeeds, which may bring new credentials.
	switch result, err := p.cli.Cluster().PullForService(ctx, s.ID, endpoint.PullRequest{Image: pinned}); {
	case err != nil:
		p.cli.Warnf("%s: the nodes have not downloaded the image yet: %s", o.Key, p.cli.Explain(err))
	case result.Error != "":
		p.cli.Warnf("%s: the nodes have not downloaded the image yet: %s", o.Key, result.Error)
	}
	return "pulled " + pinned + `, which the next "up" deploys`, nil
}

// lookUp returns an image with the digest that it has in its registry.
func (p *project) lookUp(ctx context.Context, image, auth string) (string, error) {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return "", err
	}
	image = reference.FamiliarString(reference.TagNameOnly(named))
	found, err := p.cli.Client.DistributionInspect(ctx, image, auth)
	if err != nil || digestOf(image) != "" {
		return image, err
	}
	return image + "@" + found.Descriptor.Digest.String(), nil
}

func digestOf(image string) string {
	_, digest, _ := strings.Cut(image, "@")
	return digest
}
