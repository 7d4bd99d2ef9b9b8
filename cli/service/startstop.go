package service

import (
	"context"
	"errors"
	"fmt"

	"shoal/cli/command"
	"shoal/service/rollout/manage"
)

func startStopCommands() []command.Spec {
	list := func(name, usage string, run func(ctx context.Context, cli *command.CLI, in command.Input) error) command.Spec {
		return command.Spec{
			Name: name, Args: "SERVICE [SERVICE...]", Usage: usage, Flags: waitFlags(), Arity: command.AtLeastOne, Run: run,
			Examples: startStopExamples[name],
		}
	}
	return []command.Spec{
		list("restart", "Restart one or more services by replacing all their tasks, following their update settings", runRestart),
		list("start", "Start one or more stopped services, following their update settings", runStart),
		list("stop", "Stop all tasks of one or more services, following their update settings; the spec and the number of replicas are kept", runStop),
	}
}

func runRestart(ctx context.Context, cli *command.CLI, in command.Input) error {
	return changeAll(ctx, cli, in, true, manage.Client.Restart)
}

func runStart(ctx context.Context, cli *command.CLI, in command.Input) error {
	return changeAll(ctx, cli, in, false, manage.Client.Start)
}

func runStop(ctx context.Context, cli *command.CLI, in command.Input) error {
	return changeAll(ctx, cli, in, false, manage.Client.Stop)
}

// stateChange is a method that starts, stops or restarts a service.
type stateChange func(m manage.Client, ctx context.Context, name string) (made manage.Change, nothing string, err error)

// changeAll updates the services and waits for them to converge. If the change function returns a reason why
// a service needs no update, changeAll prints the reason instead. The runs parameter is true
// if the change starts a new run of a job.
func changeAll(ctx context.Context, cli *command.CLI, in command.Input, runs bool, change stateChange) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	type changed struct {
		made manage.Change
		name string
		run  uint64
	}
	var waitFor []changed
	var failed []error
	for _, name := range in.Args {
		made, nothing, err := change(m, ctx, name)
		var run uint64
		if err == nil && nothing == "" && runs {
			run, err = startedRun(ctx, cli, made.Service)
		}
		switch {
		case err != nil:
			failed = append(failed, fmt.Errorf("%s: %w", name, err))
		case nothing != "":
			// The command may repeat one that has failed or was interrupted, and must not report success before that has finished.
			switch unfinished, err := m.IsUnfinished(ctx, made.Service); {
			case err != nil:
				failed = append(failed, fmt.Errorf("%s: %w", name, err))
			case unfinished:
				fmt.Fprintf(cli.Err, "%s: an earlier command has not finished yet\n", name)
				waitFor = append(waitFor, changed{made: made, name: name})
			default:
				fmt.Fprintf(cli.Err, "%s %s\n", name, nothing)
			}
		default:
			fmt.Fprintln(cli.Out, name)
			waitFor = append(waitFor, changed{made, name, run})
		}
	}
	if in.Bool("detach") {
		return errors.Join(failed...)
	}
	for _, c := range waitFor {
		if err := waitForRun(ctx, cli, c.made, c.name, c.run, in.Bool("quiet")); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", c.name, err))
		}
	}
	return errors.Join(failed...)
}
