package access

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/cluster/lib/yamltext"
	"github.com/shoal-cluster/shoal/service/compose"
)

// RoleCommands returns the subcommands of "shoal role".
func RoleCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "set", Args: "NAME FILE|-", Usage: "Create or replace a role from a file of rules", Arity: command.Two, Run: runRoleSet,
			Examples: roleSetExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List roles", Arity: command.None, Run: runRoleList,
			Flags:    flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display names")},
			Examples: roleListExamples,
		},
		{
			Name: "inspect", Args: "NAME", Usage: "Print the rules of a role in the format that \"role set\" accepts", Arity: command.One, Run: runRoleInspect,
			Examples: roleInspectExamples,
		},
		{
			Name:     "rm",
			Aliases:  []string{"remove"},
			Args:     "NAME [NAME...]",
			Usage:    "Remove roles that are not assigned to any token",
			Arity:    command.AtLeastOne,
			Run:      runRoleRemove,
			Examples: roleRemoveExamples,
		},
	}
}

// roleFile is the YAML format in which users write a role.
type roleFile struct {
	Rules []ruleFile `yaml:"rules"`
	// Allow lists the privileges that users with this role may give to their services.
	Allow []string `yaml:"allow,omitempty"`
	// LogOnly means that requests which the role does not allow are logged instead of refused.
	LogOnly bool `yaml:"log-only,omitempty"`
}

type ruleFile struct {
	Verbs  []string `yaml:"verbs,flow"`
	Kinds  []string `yaml:"kinds,flow"`
	Stacks []string `yaml:"stacks,omitempty,flow"`
}

func runRoleSet(ctx context.Context, cli *command.CLI, in command.Input) error {
	data, err := cli.ReadFrom(in.Args[1])
	if err != nil {
		return err
	}
	if data, err = userfile.Text(in.Args[1], data); err != nil {
		return err
	}
	if err := compose.CheckAliases(in.Args[1], data); err != nil {
		return err
	}
	role, err := readRole(in.Args[0], data)
	if err != nil {
		return fmt.Errorf("%s: %w", in.Args[1], err)
	}
	return cli.Cluster().SetRole(ctx, role)
}

func readRole(name string, data []byte) (api.Role, error) {
	var f roleFile
	dec := yaml.NewDecoder(bytes.NewReader(data))
	dec.KnownFields(true)
	if err := dec.Decode(&f); errors.Is(err, io.EOF) {
		return api.Role{}, errors.New("the file is empty: a role file must contain rules")
	} else if err != nil {
		return api.Role{}, roleFileError(err)
	}
	if err := dec.Decode(new(any)); !errors.Is(err, io.EOF) {
		return api.Role{}, errors.New("the file has more than one YAML document: use a separate file for each role")
	}
	role := api.Role{Name: name, Allow: f.Allow, LogOnly: f.LogOnly}
	for _, r := range f.Rules {
		role.Rules = append(role.Rules, api.Rule(r))
	}
	return role, nil
}

// roleFileError rewrites a YAML parser error, which mentions Go types, in terms of the role file's fields.
func roleFileError(err error) error {
	var all *yaml.LoadErrors
	if !errors.As(err, &all) || len(all.Errors) == 0 {
		return err
	}
	first := all.Errors[0]
	if field, ok := strings.CutPrefix(first.Message, "field "); ok {
		field, _, _ = strings.Cut(field, " ")
		return fmt.Errorf("line %d: no such field: %s; a role has rules, allow and log-only, and each rule has verbs, kinds and stacks", first.Mark.Line, field)
	}
	return fmt.Errorf("line %d: wrong kind of value: verbs, kinds, stacks and allow are lists such as [read], and log-only is true or false", first.Mark.Line)
}

func runRoleList(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Roles(ctx)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Rules": "RULES", "Allow": "ALLOW", "Mode": "MODE"},
		Default: "{{.Name}}\t{{.Rules}}\t{{.Allow}}\t{{.Mode}}",
		Wrapped: "Rules",
	}
	for _, r := range found {
		var rules []string
		for _, rule := range r.Rules {
			text := strings.Join(rule.Verbs, ",") + " " + strings.Join(rule.Kinds, ",")
			if len(rule.Stacks) > 0 {
				text += " in " + strings.Join(rule.Stacks, ",")
			}
			rules = append(rules, text)
		}
		mode := "enforced"
		if r.LogOnly {
			mode = "log only"
		}
		t.Rows = append(t.Rows, format.Row{"Name": r.Name, "Rules": strings.Join(rules, "; "), "Allow": strings.Join(r.Allow, ","), "Mode": mode})
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}

func runRoleInspect(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Roles(ctx)
	if err != nil {
		return err
	}
	for _, r := range found {
		if r.Name != in.Args[0] {
			continue
		}
		f := roleFile{Allow: r.Allow, LogOnly: r.LogOnly}
		for _, rule := range r.Rules {
			f.Rules = append(f.Rules, ruleFile(rule))
		}
		text, err := yamltext.Encode(4, f)
		if err != nil {
			return err
		}
		_, err = format.ForPrograms(cli.Out).Write(text)
		return err
	}
	return fmt.Errorf("no such role: %s", in.Args[0])
}

func runRoleRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveRole)
}

// CanICommand returns the "shoal can-i" command.
func CanICommand() command.Spec {
	return command.Spec{
		Name: "can-i", Args: "VERB KIND", Usage: "Check whether the current user or a token is allowed to perform an action", Arity: command.Two, Run: runCanI,
		Flags:    flags.Set{flags.Text("stack", "", "Check the permission for objects in this stack")},
		Examples: canIExamples,
	}
}

// runCanI checks a permission. The command exits with code 1 if the action is not allowed.
func runCanI(ctx context.Context, cli *command.CLI, in command.Input) error {
	q := endpoint.CanIParams{Verb: in.Args[0], Kind: strings.TrimSuffix(in.Args[1], "s"), Stack: in.Text("stack")}
	p, err := cli.Cluster().CanI(ctx, q)
	if err != nil {
		return err
	}
	if p.Allowed {
		fmt.Fprintln(cli.Out, "yes")
		return nil
	}
	fmt.Fprintln(cli.Out, "no")
	return errors.New(p.Why)
}
