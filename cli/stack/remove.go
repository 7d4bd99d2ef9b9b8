package stack

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	if _, err := cli.API(); err != nil {
		return err
	}
	if err := validStacks(in.Args); err != nil {
		return err
	}
	deployer := newPrinter(cli, in).deployer()
	var failed []error
	for _, stack := range in.Args {
		switch err := deployer.Remove(ctx, stack); {
		case errors.Is(err, deploy.ErrNothingFound):
			suggest.NothingInStack(ctx, cli, stack)
		case errors.Is(err, deploy.ErrNotAllRemoved):
			failed = append(failed, err)
		case err != nil:
			return err
		case in.Changed("detach") && !in.Bool("detach"):
			if err := deployer.WaitRemoved(ctx, stack); err != nil {
				failed = append(failed, fmt.Errorf("failed to wait on tasks of stack: %s: %w", stack, err))
			}
		}
	}
	return errors.Join(failed...)
}
