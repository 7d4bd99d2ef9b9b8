package stack

import (
	"context"

	"github.com/shoal-cluster/shoal/cli/command"
)

func protectionCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "protect", Args: "STACK [STACK...]", Arity: command.AtLeastOne, Run: runProtect,
			Usage:    "Protect a stack: deployments and removals must name it, deployments need a clean commit, and removals need an administrator",
			Examples: []command.Example{{Purpose: "Protect the production stack", Command: "shoal stack protect shop"}},
		},
		{
			Name: "unprotect", Args: "STACK [STACK...]", Arity: command.AtLeastOne, Run: runUnprotect,
			Usage:    "Remove the protection of a stack",
			Examples: []command.Example{{Purpose: "Allow every deployment and removal again", Command: "shoal stack unprotect shop"}},
		},
	}
}

func runProtect(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	return cli.Each(in.Args, func(stack string) error { return cli.Cluster().ProtectStack(ctx, stack) })
}

func runUnprotect(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().UnprotectStack)
}
