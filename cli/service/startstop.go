package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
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
	return Restart.Apply(ctx, cli, in.Args, stateOptions(in))
}

func runStart(ctx context.Context, cli *command.CLI, in command.Input) error {
	return Start.Apply(ctx, cli, in.Args, stateOptions(in))
}

func runStop(ctx context.Context, cli *command.CLI, in command.Input) error {
	return Stop.Apply(ctx, cli, in.Args, stateOptions(in))
}

// StateChange starts, stops or restarts services.
type StateChange struct {
	change func(m manage.Client, ctx context.Context, name string) (made manage.Change, nothing string, err error)
	// startsRun is true if the change starts a new run of a job.
	startsRun bool
}

// The values of StateChange.
var (
	Restart = StateChange{change: manage.Client.Restart, startsRun: true}
	Start   = StateChange{change: manage.Client.Start}
	Stop    = StateChange{change: manage.Client.Stop}
)

// StateOptions say what StateChange.Apply waits for and prints.
type StateOptions struct {
	Detach bool
	// Quiet hides the progress, and NoNames the names of the changed services.
	Quiet, NoNames bool
	// Watches makes Apply return as soon as the services are ready. The caller must then call its Wait. It needs Quiet.
	Watches *manage.Watches
}

func stateOptions(in command.Input) StateOptions {
	return StateOptions{Detach: in.Bool("detach"), Quiet: in.Bool("quiet")}
}

// Apply changes services, and waits for them to converge. If a service needs no update, Apply prints the reason instead.
func (c StateChange) Apply(ctx context.Context, cli *command.CLI, names []string, options StateOptions) error {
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
	for _, name := range names {
		made, nothing, err := c.change(m, ctx, name)
		var run uint64
		if err == nil && nothing == "" && c.startsRun {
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
			if !options.NoNames {
				fmt.Fprintln(cli.Out, name)
			}
			waitFor = append(waitFor, changed{made, name, run})
		}
	}
	if options.Detach {
		return errors.Join(failed...)
	}
	for _, w := range waitFor {
		var err error
		if w.run == 0 {
			err = waitWith(ctx, cli, w.made, w.name, options.Quiet, manage.WaitOptions{Watches: options.Watches})
		} else {
			err = waitForRun(ctx, cli, w.made, w.name, w.run, options.Quiet)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", w.name, err))
		}
	}
	return errors.Join(failed...)
}
