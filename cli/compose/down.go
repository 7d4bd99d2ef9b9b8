package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
)

func downCommand() command.Spec {
	return command.Spec{
		Name: "down", Args: "[SERVICE...]", Usage: "Stop and remove services, and with the last one the project's networks, secrets and configs",
		Arity: command.AnyNumber, Run: runDown,
		Flags: append(stack.DownFlags(),
			timeoutFlag(),
			flags.Bool("remove-orphans", "", "Also remove the services that the Compose files do not define"),
			flags.Var("rmi", "", "string", "", flags.OneOf([]string{"local", "all"})).Hide(),
		),
		Examples: []command.Example{
			example("Remove the project, and keep its volumes", "down"),
			example("Remove one service, and the services that depend on it", "down worker"),
		},
	}
}

func runDown(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if in.Changed("rmi") {
		cli.Warnf("--rmi is ignored: each node removes the images that it no longer needs")
	}
	removesOrphans := in.Bool("remove-orphans") || !in.Changed("remove-orphans") && p.RemovesOrphans
	if len(in.Args) > 0 {
		services = p.withRelated(services, p.dependsOn)
	}
	services = filter(p.services, func(s *deployed) bool {
		return slices.Contains(services, s) || removesOrphans && p.isOrphan(s) || len(in.Args) == 0 && s.isOnlyForRun()
	})
	removal := stack.Removal{Before: func() error { return p.stopWithTimeout(ctx, in, services) }}
	kept := filter(p.services, func(s *deployed) bool { return !slices.Contains(services, s) })
	if len(kept) > 0 || len(in.Args) > 0 {
		removal.Services = fullNames(services)
	}
	if len(kept) > 0 && len(in.Args) == 0 {
		cli.Warnf(`these services are orphans or belong to other profiles, and stay with the project's networks: %s; `+
			`"shoal down -p %s" removes everything`, strings.Join(fullNames(kept), ", "), p.Stack)
	}
	return asComposeError(ctx, stack.Down(ctx, cli, forStack(in, nil), removal))
}

// stopWithTimeout stops the services before their removal if --timeout is set, because a removal gives them their whole
// stop_grace_period.
func (p *project) stopWithTimeout(ctx context.Context, in command.Input, services []*deployed) error {
	if !in.Changed("timeout") {
		return nil
	}
	if err := p.stop(ctx, in, filter(services, (*deployed).isActive)); err != nil && ctx.Err() == nil {
		p.cli.Warnf("cannot stop the services within --timeout: %s", p.cli.Explain(err)) // A token may only allow removing services.
	}
	return ctx.Err()
}

func removeCommand() command.Spec {
	return command.Spec{
		Name: "rm", Args: "[SERVICE...]", Usage: "Remove services that are stopped or have exited", Arity: command.AnyNumber, Run: runRemove,
		Flags: flags.Set{
			flags.Bool("force", "f", "Do not ask for confirmation"),
			flags.Bool("stop", "s", "Also stop and remove running services"),
			flags.Bool("volumes", "v", "Also move the anonymous volumes of the services to the trash"),
			flags.Bool("dry-run", "", "Show which services and volumes would be removed, and change nothing"),
			flags.Bool("all", "a", "").Hide(),
		},
		Examples: []command.Example{example("Stop and remove a service without a question", "rm -sf worker")},
	}
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if !in.Bool("stop") {
		services = filter(services, func(s *deployed) bool { return s.isStopped() || s.hasExited() })
	}
	if len(services) == 0 {
		fmt.Fprintln(cli.Out, "No stopped containers")
		return nil
	}
	if !in.Bool("force") && !in.Bool("dry-run") {
		cli.Out = cli.Err // The question must show even with --progress quiet. The caller restores the stream.
		question := "Going to remove " + strings.Join(fullNames(services), ", ") + ". Are you sure?"
		if yes, err := command.Interruptible(ctx, func() (bool, error) { return cli.Confirm(question) }); !yes {
			return asComposeError(ctx, err)
		}
	}
	return asComposeError(ctx, stack.Down(ctx, cli, forStack(in, nil), stack.Removal{
		Services:      fullNames(services),
		OnlyAnonymous: true,
		Before:        func() error { return p.stopWithTimeout(ctx, in, services) },
	}))
}
