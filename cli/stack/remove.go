package stack

import (
	"context"
	"errors"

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
	what := deploy.Removal{AwaitsTasks: in.Changed("detach") && !in.Bool("detach")}
	var failed []error
	for _, stack := range in.Args {
		switch err := deployer.Remove(ctx, stack, what); {
		case errors.Is(err, deploy.ErrNothingFound):
			suggest.NothingInStack(ctx, cli, stack)
		case errors.Is(err, deploy.ErrNotAllRemoved):
			failed = append(failed, err)
		case err != nil:
			return err
		}
	}
	return errors.Join(failed...)
}
