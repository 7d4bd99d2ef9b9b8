// Package cli is shoal's command line: a client of the daemon's Docker Engine API, with Docker's commands, flags and
// output.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/nodeadd"
	"github.com/shoal-cluster/shoal/cli/swarmimport"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// App is the shoal command-line application. Its fields hold the build information and the functions that the
// commands depend on.
type App struct {
	Build build.Info
	// Daemon runs the daemon until ctx is canceled. It is nil on systems where the daemon cannot run.
	Daemon func(ctx context.Context, c DaemonConfig) error
	// WireGuard serves a WireGuard device until it is removed.
	WireGuard func(ctx context.Context, name string) error
	// Router runs the built-in reverse proxy until a newer process takes over.
	Router func(ctx context.Context, dir string) error
	// Sockets keeps the daemon's API sockets open while the daemon is not running.
	Sockets func(ctx context.Context, dir string) error
	// Watchdog stops exclusive tasks whose lease has expired. It runs until no leases are left.
	Watchdog func(dir string) error
	// Upgrade installs the release that a daemon has prepared in its data directory.
	Upgrade func(ctx context.Context, dataDir string) error
	// Install installs the running binary as this host's daemon.
	Install func(ctx context.Context, request release.Installation, out io.Writer) error
	// FetchCommit fetches a commit from a git repository. EnterCommit confines the process to the files of a
	// commit, and returns the API address to use from inside that sandbox.
	FetchCommit func(ctx context.Context, f api.GitFetch) (api.GitCommit, error)
	EnterCommit func(dir string) (host string, err error)
	// Examine runs the checks of "shoal doctor" on this host when the daemon is not running.
	Examine func(ctx context.Context, dataDir, dockerHost string) ([]doctor.Finding, error)
	// Checks are the validations that report which objects a cluster would reject. They are nil on systems
	// where the daemon cannot run.
	Checks swarmimport.Checks
	// SystemFiles are what "shoal node add" installs together with this binary.
	SystemFiles nodeadd.SystemFiles
}

// Run runs one command until it finishes or ctx is canceled, and returns the exit code.
func (a App) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	out, errs := visible.NewWriter(stdout), visible.NewWriter(stderr)
	defer func() { _, _ = out.Flush(), errs.Flush() }() // Flush any remaining bytes of an incomplete UTF-8 character.
	s := a.newInvocation(ctx, stdin, out, errs)
	s.CanRunDaemon = a.Daemon != nil
	defer s.Close()
	code, msg := s.exitStatus(s.run(ctx, args))
	if msg != "" {
		command.PrintError(s.Err, msg)
	}
	return code
}

// invocation is one run of the command line.
type invocation struct {
	*command.CLI
	app    App
	leaves map[*cli.Command]command.Spec
	// groupFlags has the flags that come between the name of a group and its subcommand.
	// inherited has the same flags for each of these subcommands.
	groupFlags, inherited map[*cli.Command]flags.Set
}

// exitUsage is Docker's exit code for a command line that cannot be parsed.
const exitUsage = 125

func (a App) newInvocation(ctx context.Context, in io.Reader, out, errs io.Writer) *invocation {
	return &invocation{
		CLI: command.New(ctx, a.Build, in, out, errs), app: a,
		leaves: map[*cli.Command]command.Spec{}, groupFlags: map[*cli.Command]flags.Set{}, inherited: map[*cli.Command]flags.Set{},
	}
}

// run finds the command, expands its flags to their long form, and then lets urfave/cli parse the values and
// run the command.
func (s *invocation) run(ctx context.Context, args []string) error {
	line, err := s.Global.Parse(args[min(1, len(args)):], false)
	switch {
	case err != nil:
		return command.ExitError{Code: exitUsage, Msg: err.Error() + "\n\nUsage:  shoal [OPTIONS] COMMAND\n\nRun 'shoal --help' for more information"}
	case line.Help:
		return s.help(s.commands())
	case len(line.Args) > 0 && line.Args[0] == "help":
		line.Args = append(line.Args[1:], "--help")
	}

	root := s.commandTree(func(group string) bool { return len(line.Args) > 0 && line.Args[0] == group })
	argv := append([]string{"shoal"}, line.Flags...)
	if len(line.Args) > 0 || len(line.Flags) == 0 {
		cmd, rest, err := s.find(root, line.Args)
		if err != nil {
			return usageError(cmd, err)
		}
		l, runs := s.leaves[cmd]
		if !runs {
			root = s.commands()                    // Help texts and suggestions need all commands.
			cmd, rest, _ = s.find(root, line.Args) // The first call has reported any error.
			return s.group(root, cmd, rest)
		}
		if l.AnyFlags {
			rest = append([]string{"--"}, rest...)
		}
		sorted, err := l.Flags.Parse(rest, !l.Verbatim)
		if err != nil {
			if len(sorted.Args) > 1 && strings.Contains(l.Args, "[-- COMMAND") {
				err = fmt.Errorf("%w\nIf the flag belongs to the command %q, put -- before that command", err, sorted.Args[1])
			}
			return usageError(cmd, err)
		}
		if sorted.Help {
			return s.help(cmd)
		}
		if !isLocalOnlyCommand(cmd.HelpName) {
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
				return s.help(s.commands())
			}
			_, err := fmt.Fprintf(s.Out, "shoal version %s\n", s.Build.Version)
			return err
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return command.ExitError{Code: exitUsage, Msg: cmp.Or(s.Global.Err(), err).Error()}
		},
		// The invoke method prints errors and chooses the exit code, so urfave/cli must not exit the process.
		ExitErrHandler: func(*cli.Context, error) {},
	}
	return app.RunContext(ctx, argv)
}

// group handles a command line that names a command group, such as "shoal service", without a valid subcommand.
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

// find follows the arguments down the command tree, and returns the last command and the remaining arguments. It sets
// the flags of the groups on the way.
func (s *invocation) find(c *cli.Command, args []string) (_ *cli.Command, rest []string, _ error) {
	for len(args) > 0 {
		next := c.Command(args[0])
		if next == nil {
			break
		}
		c, args = next, args[1:]
		set := s.groupFlags[c]
		if set == nil {
			continue
		}
		line, err := set.Parse(args, false)
		if err != nil || line.Help {
			return c, nil, err
		}
		if err := set.Assign(line.Flags...); err != nil {
			return c, nil, err
		}
		args = line.Args
	}
	return c, args, nil
}

// flagsOf returns the flags of a command or a group.
func (s *invocation) flagsOf(c *cli.Command) flags.Set {
	if c.Name == "shoal" {
		return s.Global
	}
	return slices.Concat(s.leaves[c].Flags, s.groupFlags[c])
}

// exitStatus returns the exit code for an error, and the error message in Docker's format.
func (s *invocation) exitStatus(err error) (code int, msg string) {
	if err == nil {
		return 0, ""
	}
	msg = commandHints.Replace(strings.TrimRight(s.Explain(err), "\n"))
	if exit, ok := errors.AsType[command.ExitError](err); ok {
		return exit.Code, msg
	}
	return 1, msg
}

// commandHints replaces the docker commands that API errors recommend with the equivalent shoal commands. The
// API keeps Docker's text because clients match on it. But without -H, "docker swarm init" would start a
// swarm in the Docker engine, and shoal cannot run on such an engine.
var commandHints = strings.NewReplacer(
	`Use "docker swarm init" or "docker swarm join"`, `Use "shoal swarm init" or "shoal swarm join"`,
	`Use "docker swarm leave" to`, `Use "shoal swarm leave" to`,
	`use "docker swarm unlock"`, `use "shoal swarm unlock"`,
	`Use the "docker info" command`, `Use the "shoal info" command`,
)
