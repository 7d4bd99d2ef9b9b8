package compose

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/compose/schema"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/yamltext"
	"github.com/shoal-cluster/shoal/service/compose"
)

func configCommand() command.Spec {
	return command.Spec{
		Name: "config", Args: "[SERVICE...]", Usage: "Check the Compose files, and print them merged and interpolated",
		Aliases: []string{"convert"}, Arity: command.AnyNumber, Run: runConfig,
		Flags: withRefusedFlags("config",
			flags.Bool("environment", "", "Print the variables for interpolation"),
			flags.Var("format", "", "string", `Format the output ("yaml", "json")`, flags.OneOf([]string{"yaml", "json"})),
			flags.Bool("images", "", "Print the image names"),
			flags.Bool("networks", "", "Print the network names"),
			flags.Bool("no-interpolate", "", "Do not interpolate variables"),
			flags.Text("output", "o", "Write to a file instead of standard output"),
			flags.Bool("profiles", "", "Print the profile names"),
			flags.Bool("quiet", "q", "Only check the files"),
			flags.Bool("schema", "", "Print the JSON schema with which editors complete and check Compose files for shoal"),
			flags.Bool("services", "", "Print the service names"),
			flags.Bool("variables", "", "List the variables that the files use, with their defaults"),
			flags.Bool("volumes", "", "Print the volume names"),
			ignored("no-normalize"), ignored("no-consistency"),
		),
		Examples: []command.Example{example("Print the merged project", "config"), example("List the services of a profile", "--profile debug config --services")},
	}
}

func runConfig(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("schema") {
		text, err := schema.JSON()
		if err != nil {
			return err
		}
		return writeConfig(cli, in, text)
	}
	loaded, err := stack.LoadProject(ctx, cli, in)
	if err != nil {
		return err
	}
	project, input := loaded.Project, loaded.Input
	if in.Bool("variables") {
		return stack.PrintVariables(cli, input, map[string]string{"json": "json"}[in.Text("format")])
	}
	services := outlinesOf(project.Outline(), in.Args, true)
	file, err := project.Canonical(input.Name, services)
	if err != nil {
		return err
	}
	cli.Warn(replaceAll(loaded.Placeholders, project.Warnings))
	if names, isList := configList(in, project, input.Name, services, file); isList {
		return printLines(cli, replaceAll(loaded.Placeholders, names))
	}
	text, err := encodeConfig(file, in.Text("format"))
	if err != nil || in.Bool("quiet") {
		return err
	}
	return writeConfig(cli, in, []byte(loaded.Placeholders.Replace(string(text))))
}

func replaceAll(replacer *strings.Replacer, lines []string) (replaced []string) {
	for _, line := range lines {
		replaced = append(replaced, replacer.Replace(line))
	}
	return replaced
}

func writeConfig(cli *command.CLI, in command.Input, text []byte) error {
	if path := in.Text("output"); path != "" {
		return os.WriteFile(path, text, 0o600) // The variables may have passwords.
	}
	_, err := format.ForPrograms(cli.Out).Write(text)
	return err
}

// configList returns the lines for a flag such as --services.
func configList(
	in command.Input, project *compose.Project, name string, services []compose.ServiceOutline, file map[string]any,
) (lines []string, isList bool) {
	for _, section := range []string{"services", "volumes", "networks"} {
		if in.Bool(section) {
			objects, _ := file[section].(map[string]any)
			return slices.Sorted(maps.Keys(objects)), true
		}
	}
	switch {
	case in.Bool("images"):
		for _, s := range services {
			lines = append(lines, cmp.Or(s.Image, name+"-"+s.Key))
		}
		return lines, true
	case in.Bool("profiles"):
		for _, s := range project.Outline() {
			lines = append(lines, s.Profiles...)
		}
	case in.Bool("environment"):
		for name, value := range project.Environment() {
			lines = append(lines, name+"="+value)
		}
	default:
		return nil, false
	}
	slices.Sort(lines)
	return slices.Compact(lines), true
}

func encodeConfig(file map[string]any, how string) ([]byte, error) {
	if how == "json" {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		err := encoder.Encode(file)
		return text.Bytes(), err
	}
	// Each section is encoded alone, because a map would be sorted by name.
	order := []string{"name", "services", "networks", "volumes", "secrets", "configs"}
	others := filter(slices.Sorted(maps.Keys(file)), func(key string) bool { return !slices.Contains(order, key) })
	root := &yaml.Node{Kind: yaml.MappingNode}
	for _, key := range filter(append(order, others...), func(key string) bool { return file[key] != nil }) {
		value := new(yaml.Node)
		if err := value.Encode(file[key]); err != nil {
			return nil, err
		}
		root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	}
	return yamltext.Encode(2, root)
}
