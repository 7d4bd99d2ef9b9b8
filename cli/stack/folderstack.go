package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/service/compose"
)

// withFolderStack makes the argument STACK optional for the commands that can take it from the project in the folder.
func withFolderStack(spec command.Spec) command.Spec {
	changes := slices.Contains([]string{"cancel", "rollback"}, spec.Name)
	if !changes && !slices.Contains([]string{"deployments", "history", "ps", "services", "status", "watch"}, spec.Name) {
		return spec
	}
	run := spec.Run
	spec.Args = "[STACK]"
	spec.Arity.Min = 0
	spec.Run = func(ctx context.Context, cli *command.CLI, in command.Input) error {
		if len(in.Args) > 0 {
			return run(ctx, cli, in)
		}
		stack, err := stackOfFolder(ctx, cli, changes)
		if errors.Is(err, compose.ErrNoComposeFile) {
			return fmt.Errorf("shoal: 'shoal stack %s' requires 1 argument outside of a project's folder: name the stack", spec.Name)
		}
		if err != nil {
			return err
		}
		in.Args = []string{stack}
		return run(ctx, cli, in)
	}
	return spec
}

// stackOfFolder returns the stack of the project in this folder. A command that changes the stack never chooses among several:
// after "shoal up -p staging", a rollback must not go to production.
func stackOfFolder(ctx context.Context, cli *command.CLI, changes bool) (string, error) {
	files, err := findProject(ctx, cli, command.Input{}, false)
	if err != nil {
		return "", err
	}
	claim := claimOf(files.input.Discovery, command.Input{})
	if !changes {
		if isOwn, err := isStackOf(ctx, cli, claim.stack, claim.origin); isOwn || err != nil {
			return claim.stack, err
		}
	}
	all, err := stackNames(ctx, cli)
	if err != nil {
		return "", err
	}
	var own []string
	for _, name := range all {
		isOwn, err := isStackOf(ctx, cli, name, claim.origin)
		if err != nil {
			return "", fmt.Errorf("find the stacks of this project: %w; name the stack instead", err)
		}
		if isOwn || name == claim.stack && claim.ownsByName(ctx, cli) {
			own = append(own, name)
		}
	}
	stack, err := claim.chooseStack(all, own, changes)
	if err != nil || !changes {
		return stack, err
	}
	attempts, err := cli.Cluster().DeploymentAttempts(ctx)
	for _, other := range slices.Sorted(maps.Keys(attempts)) {
		if other != stack && attempts[other] == claim.origin {
			return "", fmt.Errorf("a deployment of this folder as %s is running or has failed: name the stack, such as %[1]s or %[2]s", other, stack)
		}
	}
	return stack, err
}

// chooseStack chooses among the project's own stacks. all has the stacks of all projects.
func (c projectClaim) chooseStack(all, own []string, changes bool) (string, error) {
	switch {
	case slices.Contains(own, c.stack) && (!changes || len(own) == 1):
		return c.stack, nil
	case len(own) == 1 && !c.named && !slices.Contains(all, c.stack):
		return own[0], nil
	case len(own) > 0:
		return "", fmt.Errorf("the project in this folder is deployed as %s: name the stack", strings.Join(own, ", "))
	case slices.Contains(all, c.stack):
		return "", fmt.Errorf("stack %s was not deployed from this project: to use it anyway, name the stack", c.stack)
	}
	return c.stack, nil // The first build of the project may be running.
}

// stackNames returns the sorted names of the stacks that have services, or that deploy from git.
func stackNames(ctx context.Context, cli *command.CLI) (names []string, _ error) {
	services, err := cli.Cluster().ServicesWithReasons(ctx, filters.NewArgs(filters.Arg("label", compose.LabelNamespace)))
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		names = append(names, s.Spec.Labels[compose.LabelNamespace])
	}
	fromGit, err := cli.Cluster().GitStacks(ctx)
	for _, g := range fromGit {
		names = append(names, g.Stack)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}
