package stack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/internal/visible"
)

// parts holds a stack's objects in the cluster.
type parts struct {
	services []swarm.Service
	secrets  []swarm.Secret
	configs  []swarm.Config
	networks []network.Summary
}

func partsOf(ctx context.Context, cli *command.CLI, stack string) (p parts, err error) {
	if p.services, err = cli.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack(stack)}); err != nil {
		return p, err
	}
	if p.networks, err = cli.Client.NetworkList(ctx, network.ListOptions{Filters: ofStack(stack)}); err != nil {
		return p, err
	}
	if p.secrets, err = cli.Client.SecretList(ctx, swarm.SecretListOptions{Filters: ofStack(stack)}); err != nil {
		return p, err
	}
	if p.configs, err = cli.Client.ConfigList(ctx, swarm.ConfigListOptions{Filters: ofStack(stack)}); err != nil {
		return p, err
	}
	slices.SortFunc(p.services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	slices.SortFunc(p.secrets, func(a, b swarm.Secret) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	slices.SortFunc(p.configs, func(a, b swarm.Config) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	slices.SortFunc(p.networks, func(a, b network.Summary) int { return strings.Compare(a.Name, b.Name) })
	return p, nil
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	if _, err := cli.API(); err != nil {
		return err
	}
	if err := validStacks(in.Args); err != nil {
		return err
	}
	var failed []error
	for _, stack := range in.Args {
		followed, err := unfollow(ctx, cli, stack) // first, or the next commit would bring it back
		if err != nil {
			return err
		}
		p, err := partsOf(ctx, cli, stack)
		if err != nil {
			return err
		}
		if len(p.services)+len(p.secrets)+len(p.configs)+len(p.networks) == 0 {
			if !forget(ctx, cli, stack) && !followed {
				fmt.Fprintf(cli.Err, "Nothing found in stack: %s\n", stack)
			}
			continue
		}
		err = removeParts(ctx, cli, p)
		if forget(ctx, cli, stack); err != nil {
			failed = append(failed, fmt.Errorf("failed to remove some resources from stack: %s", stack))
			continue
		}
		if in.Changed("detach") && !in.Bool("detach") {
			if err := waitForNoTasks(ctx, cli, ofStack(stack)); err != nil {
				failed = append(failed, fmt.Errorf("failed to wait on tasks of stack: %s: %w", stack, err))
			}
		}
	}
	return errors.Join(failed...)
}

// removeParts removes services first, then what they use. It reports failures and continues.
func removeParts(ctx context.Context, cli *command.CLI, p parts) error {
	var failed error
	remove := func(kind, name, id string, remove func(ctx context.Context, id string) error) {
		fmt.Fprintf(cli.Out, "Removing %s %s\n", kind, visible.Text(name))
		if err := cli.Wrote(remove(ctx, id)); err != nil && !errdefs.IsNotFound(err) {
			fmt.Fprintf(cli.Err, "Failed to remove %s %s: %s\n", kind, visible.Text(name), cli.Explain(err))
			failed = err
		}
	}
	for _, o := range p.services {
		remove("service", o.Spec.Name, o.ID, cli.Client.ServiceRemove)
	}
	for _, o := range p.secrets {
		remove("secret", o.Spec.Name, o.ID, cli.Client.SecretRemove)
	}
	for _, o := range p.configs {
		remove("config", o.Spec.Name, o.ID, cli.Client.ConfigRemove)
	}
	for _, o := range p.networks {
		remove("network", o.Name, o.ID, func(ctx context.Context, id string) error { return removeNetwork(ctx, cli, id) })
	}
	return failed
}

// networkPatience bounds the wait for tasks of removed services to leave their network.
const networkPatience = 30 * time.Second

// removeNetwork removes a network once the stopping tasks have left it.
func removeNetwork(ctx context.Context, cli *command.CLI, id string) error {
	giveUp := time.Now().Add(networkPatience)
	for {
		err := cli.Client.NetworkRemove(ctx, id)
		if err == nil || !strings.Contains(err.Error(), "in use by task") || time.Now().After(giveUp) {
			return err
		}
		if !notify.Sleep(ctx, command.PollEvery) {
			return ctx.Err()
		}
	}
}

// waitForNoTasks waits until all tasks have ended.
func waitForNoTasks(ctx context.Context, cli *command.CLI, which filters.Args) error {
	answered := time.Now()
	for {
		tasks, err := cli.Client.TaskList(ctx, swarm.TaskListOptions{Filters: which})
		switch {
		case client.IsErrConnectionFailed(err) && time.Since(answered) < command.UnreachableFor:
		case err != nil:
			return err
		default:
			answered = time.Now()
			if !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return !api.Terminal(t.Status.State) }) {
				return nil
			}
		}
		if !notify.Sleep(ctx, command.PollEvery) {
			return ctx.Err()
		}
	}
}
