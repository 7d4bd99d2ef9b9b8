// Package compose implements "shoal compose": the commands of Docker Compose, with its flags, output and exit codes. The
// commands translate names and flags. Package stack finds and deploys the project, and package service reaches its tasks.
package compose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// Flags returns the options that come before the subcommand.
func Flags() flags.Set {
	return append(stack.SelectionFlags(),
		flags.Var("ansi", "", "string", `When to print colors ("never", "always", "auto")`, flags.OneOf([]string{"never", "always", "auto"})),
		flags.Bool("dry-run", "", `Show what "up", "create", "scale", "down" or "rm" would change, and change nothing`),
		flags.Var("progress", "", "string", `How to show progress: "auto" or "tty", "plain" with every step, or "quiet"`,
			flags.OneOf([]string{"auto", "tty", "plain", "quiet"})),
		ignoredValue("parallel", ""), ignored("compatibility"), ignored("all-resources"), ignored("verbose"), ignored("no-ansi"),
	)
}

// Commands returns the subcommands of "shoal compose".
func Commands() []command.Spec {
	// The standard output of these commands is data. The others print only progress, which Compose writes to standard error.
	withData := []command.Spec{
		upCommand(), runCommand(), execCommand(), copyCommand(), logsCommand(), psCommand(), listCommand(), imagesCommand(), portCommand(),
		topCommand(), statsCommand(), eventsCommand(), waitCommand(), configCommand(), versionCommand(),
	}
	withProgress := slices.Concat(stateCommands(), []command.Spec{
		createCommand(), scaleCommand(), downCommand(), removeCommand(), buildCommand(), pullCommand(),
	})
	for i, spec := range withProgress {
		withProgress[i].Run = func(ctx context.Context, cli *command.CLI, in command.Input) error {
			if !in.Bool("dry-run") {
				defer showProgress(cli, in)()
			}
			return spec.Run(ctx, cli, in)
		}
	}
	all := slices.Concat(withData, withProgress)
	for i, spec := range all {
		all[i].Run = checked(spec)
	}
	return append(all, refusedCommands()...)
}

// readingCommands change nothing, so they work in every checkout of the project.
var readingCommands = []string{"events", "images", "logs", "port", "ps", "stats", "top", "wait"}

// checked adds the checks of flags that all commands share.
func checked(spec command.Spec) func(context.Context, *command.CLI, command.Input) error {
	run := stack.HidingDecrypted(spec.Run, spec.Name != "up")
	return func(ctx context.Context, cli *command.CLI, in command.Input) error {
		if in.Bool("dry-run") && spec.Flags.Lookup("dry-run") == nil {
			return fmt.Errorf(`--dry-run is not supported for "%s", so nothing was done: `+
				`only "up", "create", "scale", "down" and "rm" have a dry run`, spec.Name)
		}
		if err := checkRefusedFlags(spec.Name, in); err != nil {
			return err
		}
		cli.OnlyReads = slices.Contains(readingCommands, spec.Name) && !in.Bool("down-project")
		return run(ctx, cli, in)
	}
}

// showProgress sends what the operations of other packages print to standard error, until restore is called.
func showProgress(cli *command.CLI, in command.Input) (restore func()) {
	out := cli.Out
	cli.Out = cli.Err
	if isQuiet(in) {
		cli.Out = io.Discard
	}
	return func() { cli.Out = out }
}

func isQuiet(in command.Input) bool {
	return in.Bool("quiet") || setting(in, "progress", "COMPOSE_PROGRESS") == "quiet"
}

// setting returns the value of a global option, or else of its variable.
func setting(in command.Input, flag, variable string) string {
	if in.Changed(flag) {
		return in.Text(flag)
	}
	return os.Getenv(variable)
}

// forStack returns the input for package stack, in which --env and --timeout have another meaning than in Compose.
func forStack(in command.Input, services []string) command.Input {
	return command.Input{Set: in.Without("env", "timeout"), Args: services}
}

// withFlag returns the input with a boolean flag set to true.
func withFlag(in command.Input, name string) command.Input {
	set := flags.Set{flags.Bool(name, "", "")}
	_ = set.Assign("--" + name + "=true") // The value is valid.
	return command.Input{Set: append(set, in.Without(name)...), Args: in.Args}
}

// ignored returns a flag of Compose that scripts pass, and that changes nothing here.
func ignored(long string) *flags.Flag { return flags.Bool(long, "", "").Hide() }

func ignoredValue(long, short string) *flags.Flag { return flags.List(long, short, "").Hide() }

// exitInterrupted is the exit code of Compose after Ctrl-C.
const exitInterrupted = 130

// asComposeError gives the failure of a deployment the exit code of Compose, which does not distinguish the causes.
func asComposeError(ctx context.Context, err error) error {
	exit, hasCode := errors.AsType[command.ExitError](err)
	switch {
	case err != nil && ctx.Err() != nil:
		return command.ExitError{Code: exitInterrupted, Msg: err.Error()}
	case hasCode:
		return command.ExitError{Code: command.ExitFailed, Msg: exit.Msg}
	}
	return err
}

// exitWith returns the error for an exit code of a container.
func exitWith(code int) error {
	if code == 0 {
		return nil
	}
	return command.ExitError{Code: code}
}

func printJSON(cli *command.CLI, value any) error {
	encoder := json.NewEncoder(format.ForPrograms(cli.Out))
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

func printLines(cli *command.CLI, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(cli.Out, line); err != nil {
			return err
		}
	}
	return nil
}

func example(purpose, arguments string) command.Example {
	return command.Example{Purpose: purpose, Command: "shoal compose " + arguments}
}

func versionCommand() command.Spec {
	return command.Spec{
		Name: "version", Usage: "Show the version of shoal", Arity: command.None,
		Flags: flags.Set{
			flags.Var("format", "f", "string", `Format the output ("pretty", "json")`, flags.OneOf([]string{"pretty", "json"})),
			flags.Bool("short", "", "Show only the version number"),
		},
		Examples: []command.Example{example("Print the version number", "version --short")},
		Run: func(_ context.Context, cli *command.CLI, in command.Input) error {
			switch {
			case in.Bool("short"):
				return printLines(cli, []string{cli.Build.Version})
			case in.Text("format") == "json":
				return printJSON(cli, map[string]string{"version": cli.Build.Version})
			}
			return printLines(cli, []string{"shoal compose version " + cli.Build.Version})
		},
	}
}
