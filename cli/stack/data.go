package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// This file has the flags for restore points and for copies of a stack's data, and "stack allow".

func restorePointFlag() *flags.Flag {
	usage := `Save the stack's data before a migration or a new image ("auto", "always", "never")`
	return flags.Var("restore-point", "", "string", usage, api.ParsePointPolicy).WithDefault("the label " + api.RestorePointsLabel)
}

func withDataFlag() *flags.Flag {
	return flags.Bool("with-data", "", "Start the preview environment from a new copy of the stack's data, and isolate it")
}

func allowFlag() *flags.Flag {
	usage := `Allow a preview environment no login ("public"), "ports", or external networks ("outbound"); with data, also "routes"`
	return flags.Many("allow", "", "list", usage, parseAllowances)
}

func parseAllowances(list string) ([]api.Allowance, error) {
	var allowed []api.Allowance
	for word := range strings.SplitSeq(list, ",") {
		one := api.Allowance(word)
		if one != api.AllowPublic && !slices.Contains(isolation.All(), one) {
			return nil, fmt.Errorf("cannot allow %q: must be public, routes, ports, schedules or outbound", word)
		}
		allowed = append(allowed, one)
	}
	return allowed, nil
}

func allowancesOf(in command.Input) []api.Allowance {
	return slices.Concat(flags.Get[[][]api.Allowance](in.Set, "allow")...)
}

func allowCommand() command.Spec {
	return command.Spec{
		Name: "allow", Args: "STACK public|routes|ports|schedules|outbound...",
		Usage: "Make a preview public, or give it or an isolated copy of a stack its routes, ports, schedules or outbound connections",
		Arity: command.Arity{Min: 2, Max: -1}, Run: runAllow, Examples: allowExamples,
	}
}

func runAllow(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args[:1]); err != nil {
		return err
	}
	allowed, err := parseAllowances(strings.Join(in.Args[1:], ","))
	if err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	hosts, err := newPrinter(cli, in).deployer().Allow(ctx, in.Args[0], allowed)
	if len(hosts) > 0 {
		_, _ = fmt.Fprintln(cli.Out, "Its hosts: "+strings.Join(hosts, ", "))
	}
	return err
}
