package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
)

// EnvCommands returns the subcommands of "shoal env".
func EnvCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "set", Args: "NAME[=VALUE] [NAME=VALUE...]", Usage: "Set variables, and redeploy the services that use them",
			Flags: envChangeFlags(flags.Bool("generate", "",
				"Give each NAME without a VALUE a random value, unless it has a value already; each preview gets its own")),
			Arity: command.AtLeastOne, Run: runEnvSet,
			Examples: []command.Example{
				{Purpose: "Set variables of the project in this folder", Command: "shoal env set DOMAIN=shop.example.com WORKERS=4"},
				{Purpose: "Type a value, or read it from standard input", Command: "shoal env set --stack shop API_KEY"},
				{Purpose: "Generate a password once", Command: "shoal env set --generate DB_PASSWORD"},
			},
		},
		{
			Name: "ls", Aliases: []string{"list"}, Args: "[NAME...]", Usage: "List variables, with masked values",
			Flags: envFlags(
				flags.Text("format", "", format.Usage),
				command.NoTruncFlag(),
				flags.Bool("quiet", "q", "Only display names"),
				flags.Bool("reveal", "", "Show the values, which requires the permission to reveal variables"),
			),
			Arity: command.AnyNumber, Run: runEnvList,
			Examples: []command.Example{
				{Purpose: "List the variables of the project in this folder", Command: "shoal env ls"},
				{Purpose: "Print one value", Command: "shoal env ls --reveal --format '{{.Value}}' DB_PASSWORD"},
			},
		},
		{
			Name: "rm", Aliases: []string{"remove", "unset"}, Args: "NAME [NAME...]", Usage: "Remove variables, and redeploy the services that use them",
			Flags: envChangeFlags(), Arity: command.AtLeastOne, Run: runEnvRemove,
			Examples: []command.Example{{Purpose: "Return to the default in the Compose file", Command: "shoal env rm WORKERS"}},
		},
		{
			Name: "import", Args: "FILE|-", Usage: "Set the variables of an env file, and redeploy the services that use them",
			Flags: envChangeFlags(flags.Bool("decrypt", "", "Decrypt a file that is encrypted with SOPS or age")),
			Arity: command.One, Run: runEnvImport,
			Examples: []command.Example{{Purpose: "Move the values of .env into the cluster", Command: "shoal env import .env"}},
		},
	}
}

func envFlags(more ...*flags.Flag) flags.Set {
	return append(flags.Set{
		flags.Text("stack", "", "Name of the stack").WithDefault("the project in this folder"),
		flags.Var("project-name", "p", "string", "Same as --stack", projectName),
		flags.Bool("previews", "", "Use the variables that all preview environments of the stack get"),
	}, more...)
}

func envChangeFlags(more ...*flags.Flag) flags.Set {
	return append(envFlags(
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the services to converge"),
		flags.Bool("dry-run", "", "Show what would change, and change nothing"),
		flags.Bool("no-deploy", "", "Only store the change, so that the next deployment applies it"),
		progressFlag(),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Duration("timeout", "Stop waiting after this time, with exit code 4").WithDefault("none"),
		command.YesFlag(),
	), more...)
}

// envStack returns the name under which the cluster stores the variables that the flags select.
func envStack(ctx context.Context, cli *command.CLI, in command.Input) (string, error) {
	stack, err := stackOfVariables(ctx, cli, in)
	if err != nil || !in.Bool("previews") {
		return stack, err
	}
	return stack + api.AllPreviews, nil
}

// stackOfVariables returns the stack that the flags name, or else that of the project in this folder.
func stackOfVariables(ctx context.Context, cli *command.CLI, in command.Input) (string, error) {
	if in.Changed("stack") && in.Changed("project-name") {
		return "", errors.New("--stack and --project-name mean the same: use one of them")
	}
	if in.AnyChanged("stack", "project-name") {
		name := cmp.Or(in.Text("stack"), in.Text("project-name"))
		return name, validStacks([]string{name})
	}
	files, err := findProject(ctx, cli, in, false)
	if files == nil || files.input.Discovery.Name == "" {
		if errors.Is(err, compose.ErrNoComposeFile) {
			return "", errors.New("this folder has no Compose project: run the command in the project's folder, or add --stack NAME")
		}
		return "", err
	}
	claim := claimOf(files.input.Discovery, in)
	claim.flag = "--stack"
	return claim.stack, claim.checkAnyCheckout(ctx, cli)
}

// maskedValue has a fixed length, so that it says nothing about the value.
const maskedValue = "********"

func runEnvList(ctx context.Context, cli *command.CLI, in command.Input) error {
	stack, err := envStack(ctx, cli, in)
	if err != nil {
		return err
	}
	list := cli.Cluster().Variables
	if in.Bool("reveal") {
		list = cli.Cluster().RevealVariables
	}
	found, err := list(ctx, stack)
	if err != nil {
		return err
	}
	for _, name := range in.Args {
		if !slices.ContainsFunc(found, func(v api.VariableStatus) bool { return v.Name == name }) {
			return fmt.Errorf("stack %s has no variable %s", stack, name)
		}
	}
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Value": "VALUE", "State": "STATE", "Updated": "UPDATED", "By": "BY"},
		Default: "{{.Name}}\t{{.Value}}\t{{.State}}\t{{.Updated}}\t{{.By}}",
	}
	for _, v := range found {
		if len(in.Args) > 0 && !slices.Contains(in.Args, v.Name) {
			continue
		}
		value := maskedValue
		if in.Bool("reveal") {
			value = v.Value.Reveal()
		}
		t.Rows = append(t.Rows, format.Row{
			"Name": v.Name, "Value": value, "State": string(v.State), "By": v.SetBy,
			"Updated": units.HumanDuration(time.Since(v.SetAt)) + " ago",
			"Raw":     format.Raw{"UpdatedAt": format.Timestamp(v.SetAt)},
		})
	}
	if in.Bool("reveal") {
		cli.TableWidth = 0 // A shortened password would look like a complete one.
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}
