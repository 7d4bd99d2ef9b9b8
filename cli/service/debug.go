package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

const defaultDebugImage = "busybox"

// DebugCommand returns the "shoal debug" command.
func DebugCommand() command.Spec {
	return command.Spec{
		Name: "debug", Args: "SERVICE|TASK [-- COMMAND [ARG...]]", Usage: "Run a tool container that shares a task's network and processes",
		Arity: command.AtLeastOne, Run: runDebug, Targets: command.FirstArgument,
		Flags: flags.Set{
			flags.List("env", "e", "Set environment variables"),
			flags.List("env-file", "", "Read in a file of environment variables"),
			flags.Text("image", "", `Image with the tools (default "`+defaultDebugImage+`")`),
			flags.Bool("interactive", "i", "Keep STDIN open (the default without a command)"),
			flags.Bool("privileged", "", "Add all capabilities, as 'exec --privileged' does"),
			flags.Bool("tty", "t", "Allocate a pseudo-TTY (the default on a terminal without a command)"),
			flags.Text("user", "u", "Username or UID (default: the user of the task's main process)"),
		},
		Examples: []command.Example{
			{Purpose: "Open a shell for a task whose image has no shell", Command: "shoal debug web"},
			{Purpose: "List the task's files", Command: "shoal debug web -- ls -l /proc/1/root/"},
			{Purpose: "Capture the traffic of the second replica", Command: "shoal debug web.2 --image nicolaka/netshoot -u root -- tcpdump -n"},
		},
	}
}

func runDebug(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	o := api.DebugOptions{
		Image: cmp.Or(in.Text("image"), defaultDebugImage), Cmd: in.Args[1:], User: in.Text("user"),
		Privileged: in.Bool("privileged"), TTY: in.Bool("tty"), Stdin: in.Bool("interactive"),
	}
	if o.Env, err = spec.Environment(in.Set); err != nil {
		return err
	}
	fd, isTerminal := term.GetFdInfo(cli.In)
	if len(o.Cmd) == 0 && !in.Changed("interactive") {
		o.Stdin = true
	}
	if len(o.Cmd) == 0 && !in.Changed("tty") {
		o.TTY = o.Stdin && isTerminal && command.IsTerminal(cli.Out)
	}
	if o.TTY && o.Stdin && !isTerminal {
		return errors.New("the input device is not a TTY")
	}
	if o.TTY && isTerminal {
		o.Size = terminalSize(fd)
	}
	exitCode, err := debugSession(ctx, cli, in.Args[0], o, fd)
	switch {
	case err != nil:
		return unlessInterrupted(ctx, command.ExitError{Code: exitUnknown, Msg: cli.Explain(err)})
	case exitCode != 0:
		return command.ExitError{Code: exitCode}
	}
	return nil
}

func debugSession(ctx context.Context, cli *command.CLI, ref string, o api.DebugOptions, terminal uintptr) (exitCode int, err error) {
	stream, target, err := openTool(ctx, cli, endpoint.Debug, ref, o)
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	cli.Warn(target.Warnings)
	if command.IsTerminal(cli.Err) {
		fmt.Fprintf(cli.Err, "Debugging task %s on node %s. Its files are in $TASK_ROOT.\n", target.Task, target.Node)
	}
	stream.Stderr = visible.Raw(cli.Err)
	// The terminal stays in its normal mode until the container runs, so that Ctrl-C can cancel a slow pull.
	if err := stream.AwaitStart(); err != nil {
		return 0, err
	}
	if o.TTY && o.Stdin {
		restore, err := makeRaw(terminal, func() { _ = stream.Resize(terminalSize(terminal)) })
		if err != nil {
			return 0, err
		}
		defer restore()
	}
	if o.Stdin {
		// A read from a terminal cannot be interrupted, so this goroutine runs until the process exits.
		go func() {
			_, _ = io.Copy(stream, cli.In) // The command need not read all its input.
			_ = stream.CloseWrite()
		}()
	}
	if _, err := io.Copy(visible.Raw(cli.Out), stream); err != nil {
		return 0, err
	}
	return stream.Wait()
}
