package stack

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/format"
)

// fileCommands work with stack files, without a cluster.
func fileCommands() []command.Spec {
	return []command.Spec{
		{Name: "config", Usage: "Outputs the final config file, after doing merges and interpolations", Flags: fileFlags(
			flags.Bool("skip-interpolation", "", "Skip interpolation and output only merged config")), Arity: command.None, Run: runConfig},
	}
}

// fileFlags returns the flags that select the Compose files and how to read them.
func fileFlags(more ...*flags.Flag) flags.Set {
	return append(flags.Set{
		flags.List("compose-file", "c", `Path to a Compose file, or "-" to read from stdin`),
		flags.Many("env", "", "list", "Set a variable for the Compose file: NAME=VALUE", variable),
		flags.List("env-file", "", "Read variables for the Compose file from a file, beside the environment"),
		flags.List("profile", "", "Deploy services of this profile, too"),
	}, more...)
}

// read loads the Compose files that the flags name.
func read(ctx context.Context, cli *command.CLI, in command.Input, name string) (*compose.Project, error) {
	var dir, profile string
	var environ []string
	if cli.Visitor == nil { // else these are not the user's
		var err error
		if dir, err = os.Getwd(); err != nil {
			return nil, err
		}
	}
	if cli.Visitor == nil && cli.Checkout == nil {
		environ, profile = os.Environ(), os.Getenv("COMPOSE_PROFILES")
	}
	var files []string
	for _, list := range in.List("compose-file") { // Docker's flag allows comma-separated lists
		files = append(files, strings.Split(list, ",")...)
	}
	profiles := in.List("profile")
	if profile != "" {
		profiles = append(profiles, strings.Split(profile, ",")...)
	}
	env := map[string]string{}
	for _, pair := range slices.Concat(environ, in.List("env")) {
		key, value, _ := strings.Cut(pair, "=")
		env[key] = value
	}
	return compose.Load(ctx, compose.Input{
		Name: name, Files: files, Stdin: cli.In, Dir: dir, Env: env, EnvFiles: in.List("env-file"), Profiles: profiles,
		Verbatim: in.Bool("skip-interpolation"), Alone: cli.Visitor != nil, Remote: cli.Checkout != nil,
	})
}

func variable(text string) (string, error) {
	if name, _, ok := strings.Cut(text, "="); name == "" || !ok {
		return "", errors.New("must be NAME=VALUE")
	}
	return text, nil
}

func runConfig(ctx context.Context, cli *command.CLI, in command.Input) error {
	project, err := read(ctx, cli, in, "")
	if err != nil {
		return err
	}
	text, err := project.YAML()
	if err != nil {
		return err
	}
	cli.Warn(project.Warnings)
	_, err = format.ForPrograms(cli.Out).Write(text)
	return err
}

// load reads the Compose files, and prints warnings about settings that are ignored.
func load(ctx context.Context, cli *command.CLI, in command.Input, name string) (*compose.Stack, error) {
	project, err := read(ctx, cli, in, name)
	if err != nil {
		return nil, err
	}
	stack, err := project.Stack(name)
	cli.Warn(project.Warnings)
	if err != nil {
		return nil, err
	}
	if cli.Checkout != nil {
		stack.Source = cli.Checkout.Source
	}
	return stack, stack.Refused()
}
