package command

import (
	"context"
	"fmt"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// Spec describes a runnable command, as opposed to a command that only groups subcommands.
type Spec struct {
	Name, Args, Usage string
	Aliases           []string
	Flags             flags.Set
	Arity             Arity
	// Verbatim stops flag parsing at the first positional argument. The remaining arguments belong to the
	// program that the user wants to run, not to shoal.
	Verbatim bool
	// AnyFlags passes all words on as arguments, even those that look like flags.
	AnyFlags bool
	// Flagged makes the command print its help if no flag is given, because it would have nothing to do.
	Flagged bool
	// Examples are shown in the help and the man page. Every command that is not hidden must have one.
	Examples []Example
	// Hidden leaves a command that only programs run out of the help, the completion and the man pages.
	Hidden bool
	// Targets returns the words of a command line that may name a service. In a project folder, they are replaced with
	// the full names.
	Targets func(in Input) []Target
	Run     func(ctx context.Context, cli *CLI, in Input) error
}

// Target is a word of a command line that starts with a name, such as web, web.2 or web:/etc/hosts.
type Target struct {
	Name string
	// Rename replaces the name in the command line.
	Rename func(name string)
}

// AllArguments is the Targets of a command whose arguments are all names.
func AllArguments(in Input) (targets []Target) {
	for i, arg := range in.Args {
		targets = append(targets, Target{Name: arg, Rename: func(name string) { in.Args[i] = name }})
	}
	return targets
}

// FirstArgument is the Targets of a command whose first argument is a name.
func FirstArgument(in Input) []Target { return AllArguments(in)[:min(1, len(in.Args))] }

// Example shows one use of a command.
type Example struct {
	// Purpose starts with a capitalized verb and has no period, such as "Run three replicas".
	Purpose string
	// Command is the whole line as typed in a shell, such as "shoal service scale web=3". It may have pipes and
	// redirections. The help breaks long lines.
	Command string
}

// Input holds a command's flags and arguments.
type Input struct {
	flags.Set
	Args []string
}

// Arity is the number of arguments that a command accepts; a negative Max means no limit.
type Arity struct{ Min, Max int }

// These are the common numbers of arguments that commands accept.
var (
	None       = Arity{0, 0}
	One        = Arity{1, 1}
	Two        = Arity{2, 2}
	AnyNumber  = Arity{0, -1}
	AtLeastOne = Arity{1, -1}
)

// Check returns Docker's error text if n is not an accepted number of arguments, and "" otherwise.
func (a Arity) Check(n int) string {
	switch {
	case n >= a.Min && (a.Max < 0 || n <= a.Max):
		return ""
	case a.Max == 0:
		return "accepts no arguments"
	case a.Min == 0:
		return fmt.Sprintf("requires at most %d %s", a.Max, format.Plural(a.Max, "argument"))
	case a.Max > a.Min:
		return fmt.Sprintf("requires at least %d and at most %d arguments", a.Min, a.Max)
	case a.Max < 0:
		return fmt.Sprintf("requires at least %d %s", a.Min, format.Plural(a.Min, "argument"))
	}
	return fmt.Sprintf("requires %d %s", a.Min, format.Plural(a.Min, "argument"))
}

// API is the client for the daemon's API.
type API = *client.Client

// Connected wraps run as a command's Run function that first creates the API client.
func Connected(run func(ctx context.Context, cli *CLI, api API, in Input) error) func(context.Context, *CLI, Input) error {
	return func(ctx context.Context, cli *CLI, in Input) error {
		api, err := cli.API()
		if err != nil {
			return err
		}
		return run(ctx, cli, api, in)
	}
}

// ExitError is an error with its own exit code.
type ExitError struct {
	Code int
	Msg  string
}

// Error returns the text to print; it may be empty.
func (e ExitError) Error() string { return e.Msg }

// These are the exit codes of commands that wait for services to be running.
const (
	ExitFailed      = 1
	ExitRolledBack  = 2
	ExitUnplaceable = 3
	ExitTimedOut    = 4
)

// ErrInterrupted is the result of a command that a signal has ended before it saw its change finish.
var ErrInterrupted = ExitError{Code: ExitFailed, Msg: "interrupted before the change had finished; the cluster continues with it"}
