package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// processFlags returns the flags that exec and run share, and more.
func processFlags(more ...*flags.Flag) flags.Set {
	return append(flags.Set{
		flags.List("env", "e", "Set an environment variable: NAME=VALUE, or NAME to take the value from your environment"),
		flags.Bool("interactive", "i", "Pass standard input to the command").WithDefault("true"),
		flags.Bool("no-tty", "T", "Do not allocate a pseudo-TTY").WithDefault("true unless input and output are a terminal"),
		flags.Bool("no-TTY", "", "").Hide(),
		flags.Bool("tty", "t", "").Hide(),
		flags.Text("user", "u", "Run the command as this user"),
		flags.Text("workdir", "w", "Working directory inside the container"),
	}, more...)
}

func passesInput(in command.Input) bool { return in.Bool("interactive") || !in.Changed("interactive") }

// wantsTTY is false for piped input or output, whose bytes a terminal would change.
func wantsTTY(cli *command.CLI, in command.Input) bool {
	isDeclined := in.Bool("no-tty") || in.Bool("no-TTY") || in.Changed("tty") && !in.Bool("tty")
	return !isDeclined && command.IsTerminal(cli.Out) && (cli.ReadsTerminal() || !passesInput(in))
}

// variables returns the values of a flag as NAME=VALUE. A name alone takes its value from the environment, if it has one.
func variables(in command.Input, flag string) (pairs []string, err error) {
	for _, text := range in.List(flag) {
		name, _, hasValue := strings.Cut(text, "=")
		value, isSet := os.LookupEnv(name)
		switch {
		case name == "":
			return nil, fmt.Errorf("--%s %q: must be NAME=VALUE or NAME", flag, text)
		case hasValue:
			pairs = append(pairs, text)
		case isSet:
			pairs = append(pairs, name+"="+value)
		}
	}
	return pairs, nil
}

// commandOf returns the words after the name of the service.
func commandOf(in command.Input) []string {
	if words := in.Args[1:]; len(words) == 0 || words[0] != "--" {
		return words
	}
	return in.Args[2:]
}

func execCommand() command.Spec {
	return command.Spec{
		Name: "exec", Args: "SERVICE COMMAND [ARG...]", Usage: "Execute a command in a running container",
		Arity: command.Arity{Min: 2, Max: -1}, Verbatim: true, Run: runExec,
		Flags: processFlags(
			flags.Bool("detach", "d", "Run the command in the background"),
			indexFlag(),
			flags.Bool("privileged", "", "Give extended privileges to the command"),
		),
		Examples: []command.Example{example("Open a shell", "exec web sh"), example("Load a dump", "exec -T db psql -U postgres < dump.sql")},
	}
}

func runExec(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	options := api.ExecOptions{Cmd: commandOf(in), User: in.Text("user"), Dir: in.Text("workdir"), Privileged: in.Bool("privileged")}
	if len(options.Cmd) == 0 {
		return errors.New("the command after -- is missing")
	}
	if options.Detach = in.Bool("detach"); !options.Detach {
		options.Stdin, options.TTY = passesInput(in), wantsTTY(cli, in)
	}
	if options.Env, err = variables(in, "env"); err != nil {
		return err
	}
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	target, err := p.target(in.Args[0], flags.Get[uint64](in.Set, "index"))
	if err != nil {
		return err
	}
	return service.Exec(ctx, cli, target, options)
}

// target returns the name by which exec and cp reach a container. The name of a sleeping service wakes it.
func (p *project) target(key string, index uint64) (string, error) {
	c, err := p.container(key, index)
	if s := p.find(key); err != nil && s != nil && index == 0 && !s.isStopped() && s.Spec.Labels[api.AutoscaleLabel] != "" {
		return s.Spec.Name, nil
	}
	return c.ID, err
}

func copyCommand() command.Spec {
	shared := service.CopyCommand()
	return command.Spec{
		Name: "cp", Args: "[SERVICE:]SOURCE [SERVICE:]DESTINATION", Usage: "Copy files from a container, or to all containers of a service",
		Arity: command.Two, Run: runCopy, Flags: append(shared.Flags, indexFlag(), ignored("all")),
		Examples: []command.Example{example("Copy a file from a container", "cp db:/tmp/dump.sql .")},
	}
}

func runCopy(ctx context.Context, cli *command.CLI, in command.Input) error {
	shared := service.CopyCommand()
	in.Args = slices.Clone(in.Args)
	targets := shared.Targets(in)
	if len(targets) != 1 {
		return errors.New("exactly one of the source and the destination must be SERVICE:PATH")
	}
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	key, index := targets[0].Name, flags.Get[uint64](in.Set, "index")
	first, err := p.target(key, index)
	if err != nil {
		return err
	}
	names := []string{first}
	running := p.find(key).running()
	if isUpload := !strings.HasPrefix(in.Args[0], key+":"); isUpload && index == 0 && len(running) > 1 {
		if in.Args[0] == "-" {
			return fmt.Errorf("standard input can be copied to only one of the %d containers of %s: add --index", len(running), key)
		}
		for _, c := range running[1:] {
			names = append(names, c.ID)
		}
	}
	for _, name := range names {
		targets[0].Rename(name)
		if err := shared.Run(ctx, cli, in); err != nil {
			return err
		}
	}
	return nil
}
