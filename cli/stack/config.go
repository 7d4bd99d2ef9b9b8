package stack

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
)

func configFlags() flags.Set {
	return fileFlags(
		flags.Text("format", "", `Format the output of --variables: "table", "json" or a Go template`),
		flags.Bool("no-trunc", "", "Do not truncate the output of --variables"),
		flags.Bool("skip-interpolation", "", "Skip interpolation and output only merged config"),
		flags.Bool("variables", "", "List the variables of the stack, with their defaults and descriptions"),
	)
}

func runConfig(ctx context.Context, cli *command.CLI, in command.Input) error {
	if len(in.Args) > 0 && !isArtifact(in.Args[0]) {
		return fmt.Errorf("%q does not begin with oci://: to specify a file, use -c", in.Args[0])
	}
	if in.Changed("format") && !in.Bool("variables") {
		return errors.New("--format needs --variables")
	}
	files, err := openFiles(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if in.Bool("variables") {
		return PrintVariables(cli, files.input, in.Text("format"))
	}
	project, err := compose.Load(ctx, files.input)
	if err != nil {
		return err
	}
	text, err := project.YAML()
	if err != nil {
		return err
	}
	warn(cli, append(project.Warnings, project.IgnoredBuilds()...)...)
	_, err = format.ForPrograms(cli.Out).Write(text)
	return err
}

// variableTable returns a table of the variables in a stack file. The table has the fields of "docker compose
// config --variables", and the additional fields Secret and Meaning.
func variableTable(all []compose.Declared) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Name": "NAME", "Required": "REQUIRED", "DefaultValue": "DEFAULT VALUE", "PresenceValue": "ALTERNATE VALUE",
			"Secret": "SECRET", "Meaning": "MEANING",
		},
		Default: "{{.Name}}\t{{.Required}}\t{{.DefaultValue}}\t{{.Meaning}}",
		Wrapped: "Meaning",
	}
	for _, v := range all {
		t.Rows = append(t.Rows, format.Row{
			"Name": v.Name, "Required": v.Required, "DefaultValue": v.Default, "PresenceValue": v.Alternate,
			"Secret": v.Secret, "Meaning": v.Meaning,
		})
	}
	return t
}
