package service

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// wait shows a service's progress until the service has converged or the user interrupts the command.
func wait(ctx context.Context, cli *command.CLI, made manage.Change, name string, quiet bool) error {
	return waitWith(ctx, cli, made, name, quiet, manage.WaitOptions{})
}

// waitWith shows a service's progress until the service has converged or the user interrupts the command.
// It sets the options that print.
func waitWith(ctx context.Context, cli *command.CLI, made manage.Change, name string, quiet bool, options manage.WaitOptions) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	out := cli.Out
	if quiet {
		out = io.Discard
	}
	watch, display := health.WatchRollout(name, made.Rollout), progress.NewDisplay(out)
	options.Show = func(f health.Frame) error { return display.Show(f) }
	options.OnCrashLoop = func(report string) {
		cli.Warnf("%s", report)
		display = progress.NewDisplay(out) // Restart the progress display below the warning.
	}
	err = m.Wait(ctx, made.Service, name, watch, options)
	if err != nil && errors.Is(err, ctx.Err()) {
		return stoppedWaiting(cli, watch, made.Service, quiet)
	}
	return command.WaitResult(ctx, err)
}

// stoppedWaiting handles the user interrupting the wait. The service continues to converge in the background, and may
// still fail.
func stoppedWaiting(cli *command.CLI, watch *health.Watch, id string, quiet bool) error {
	if !watch.Converged() && !quiet {
		fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal service ps %s` to check progress.\n", id)
	}
	return command.ErrInterrupted
}

// observer is a function that returns the current state of a service.
type observer func(ctx context.Context, id string) (health.Observation, error)
