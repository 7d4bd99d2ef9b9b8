// Package cli is shoal's command line: a client of the daemon's Docker Engine API, with Docker's commands, flags and
// output.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/urfave/cli/v2"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/swarmimport"
	"shoal/internal/api"
	"shoal/internal/build"
	"shoal/internal/doctor"
	"shoal/internal/visible"
)

// App is the command line and its dependencies.
type App struct {
	Build build.Info
	// Daemon runs a node until ctx ends. It is nil on systems where the daemon cannot run.
	Daemon func(ctx context.Context, c DaemonConfig) error
	// WireGuard serves a WireGuard device until it is removed.
	WireGuard func(ctx context.Context, name string) error
	// Router routes HTTP requests until a newer process takes over.
	Router func(ctx context.Context, dir string) error
	// Sockets has the sockets of the daemon's API while there is no daemon.
	Sockets func(ctx context.Context, dir string) error
	// Watchdog ends exclusive tasks whose lease has run out, until there are no leases.
	Watchdog func(dir string) error
	// FetchCommit reads a repository. EnterCommit confines the process to a commit, and returns the API's address there.
	FetchCommit func(ctx context.Context, f api.GitFetch) (api.GitCommit, error)
	EnterCommit func(dir string) (host string, err error)
	// Examine checks this host while its daemon does not run.
	Examine func(ctx context.Context, dataDir, dockerHost string) ([]doctor.Finding, error)
	// Checks say what a cluster would refuse. They are nil on systems where the daemon cannot run.
	Checks swarmimport.Checks
}

// Run runs one command until it ends or ctx does, and returns the exit code.
func (a App) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return a.invoke(ctx, nil, args, stdin, stdout, stderr)
}

// RunFor runs one command for somebody who is not at this machine. The transport sends requests to the daemon with their
// rights. See command.CLI.Visitor, and forVisitors for the commands.
func (a App) RunFor(ctx context.Context, visitor http.RoundTripper, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return a.invoke(ctx, visitor, args, stdin, stdout, stderr)
}

// invocation is one run of the command line.
type invocation struct {
	*command.CLI
	app    App
	leaves map[*cli.Command]command.Spec
}

// exitUsage is Docker's exit code for a command line that cannot be parsed.
const exitUsage = 125

func (a App) invoke(ctx context.Context, visitor http.RoundTripper, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	out, errs := visible.NewWriter(stdout), visible.NewWriter(stderr)
	defer func() { _, _ = out.Flush(), errs.Flush() }() // what is left of a broken character
	s := a.newInvocation(ctx, stdin, out, errs)
	s.CanRunDaemon, s.Visitor = a.Daemon != nil, visitor
	defer s.Close()
	code, msg := s.ending(s.run(ctx, args))
	if msg != "" {
		fmt.Fprintln(s.Err, msg)
	}
	return code
}

func (a App) newInvocation(ctx context.Context, in io.Reader, out, errs io.Writer) *invocation {
	return &invocation{CLI: command.New(ctx, a.Build, in, out, errs), app: a, leaves: map[*cli.Command]command.Spec{}}
}

// run finds the command, writes out its flags in full, and has urfave/cli parse the values and run it.
func (s *invocation) run(ctx context.Context, args []string) error {
	root := s.commands()
	line, err := s.Global.Parse(args[min(1, len(args)):], false)
	switch {
	case err != nil:
		return command.ExitError{Code: exitUsage, Msg: err.Error() + "\n\nUsage:  shoal [OPTIONS] COMMAND\n\nRun 'shoal --help' for more information"}
	case line.Help:
		return s.help(root)
	case len(line.Args) > 0 && line.Args[0] == "help":
		line.Args = append(line.Args[1:], "--help")
	}

	argv := append([]string{"shoal"}, line.Flags...)
	if len(line.Args) > 0 || len(line.Flags) == 0 {
		cmd, rest := find(root, line.Args)
		l, runs := s.leaves[cmd]
		if !runs {
			return s.group(root, cmd, rest)
		}
		sorted, err := l.Flags.Parse(rest, !l.Verbatim)
		if err != nil {
			return usageError(cmd, err)
		}
		if sorted.Help {
			return s.help(cmd)
		}
		if s.Visitor != nil {
			if err := visitorMay(cmd.HelpName, line, sorted); err != nil {
				return err
			}
		}
		if s.Visitor == nil && !ofThisMachine(cmd.HelpName) {
			if s.Contexts, err = command.SeveralContexts(line.Flags); err != nil {
				return err
			}
		}
		if s.Contexts != nil && cmd.HelpName != "shoal top" {
			return s.runForAll(ctx, cmd.HelpName, sorted, line.Args)
		}
		argv = append(argv, strings.Fields(cmd.HelpName)[1:]...)
		argv = append(argv, sorted.Flags...)
		argv = append(argv, "--")
		argv = append(argv, sorted.Args...)
	}
	app := &cli.App{
		Name: "shoal", Usage: root.Usage, Reader: s.In, Writer: s.Out, ErrWriter: s.Err,
		Flags: asFlags(s.Global), Commands: root.Subcommands,
		HideHelp: true, HideVersion: true, DisableSliceFlagSeparator: true,
		Action: func(*cli.Context) error {
			if !s.Global.Bool("version") {
				return s.help(root)
			}
			_, err := fmt.Fprintf(s.Out, "shoal version %s\n", s.Build.Version)
			return err
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return command.ExitError{Code: exitUsage, Msg: cmp.Or(s.Global.Err(), err).Error()}
		},
		// invoke prints errors and picks the exit code: urfave/cli must not end the process.
		ExitErrHandler: func(*cli.Context, error) {},
	}
	return app.RunContext(ctx, argv)
}

// group handles arguments that end at a command with subcommands.
func (s *invocation) group(root, cmd *cli.Command, rest []string) error {
	switch {
	case len(rest) == 0 || rest[0] == "--help" || rest[0] == "-h":
		return s.help(cmd)
	case strings.HasPrefix(rest[0], "-"):
		_, err := flags.Set{}.Parse(rest, true)
		return usageError(cmd, cmp.Or(err, errors.New("unknown flag: "+rest[0])))
	}
	return unknownCommand(root, cmd, rest[0])
}

// find follows the arguments down the command tree, and returns the last command and the remaining arguments.
func find(root *cli.Command, args []string) (*cli.Command, []string) {
	for len(args) > 0 {
		next := root.Command(args[0])
		if next == nil {
			break
		}
		root, args = next, args[1:]
	}
	return root, args
}

// ending returns the exit code for an error, and its message in Docker's format.
func (s *invocation) ending(err error) (code int, msg string) {
	if err == nil {
		return 0, ""
	}
	msg = commandHints.Replace(strings.TrimRight(s.Explain(err), "\n"))
	if exit, ok := errors.AsType[command.ExitError](err); ok {
		return exit.Code, msg
	}
	return 1, msg
}

// commandHints replaces the docker commands that API errors recommend with shoal's. The API keeps Docker's text because
// clients match it, but without -H "docker swarm init" would start a swarm in the engine, where shoal could not run.
var commandHints = strings.NewReplacer(
	`Use "docker swarm init" or "docker swarm join"`, `Use "shoal swarm init" or "shoal swarm join"`,
	`Use "docker swarm leave" to`, `Use "shoal swarm leave" to`,
	`use "docker swarm unlock"`, `use "shoal swarm unlock"`,
	`Use the "docker info" command`, `Use the "shoal info" command`,
)
