// Package stack has the commands for stacks, and for their quotas.
package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/cli/service"
)

// Commands are those of "shoal stack".
func Commands() []command.Spec {
	all := slices.Concat(fileCommands(), gitCommands(), releaseCommands(), []command.Spec{
		{
			Name: "deploy", Aliases: []string{"up"}, Args: stackArgs, Usage: "Deploy a new stack or update an existing stack",
			Flags: deployFlags(), Arity: stackArity, Run: hidingDecrypted(runDeploy, never),
		},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List stacks", Flags: flags.Set{flags.Text("format", "", format.Usage)}, Arity: command.None, Run: command.Connected(runList)},
		{
			Name: "plan", Args: stackArgs, Usage: "Show what deploying a stack would change, and where its tasks would run",
			Flags: planFlags(), Arity: stackArity, Run: hidingDecrypted(runPlan, withFormat),
		},
		{Name: "ps", Args: "STACK", Usage: "List the tasks in the stack", Flags: service.TaskFlags(), Arity: command.One, Run: command.Connected(runTasks)},
		{
			Name: "rm", Aliases: []string{"remove", "down"}, Args: "STACK [STACK...]", Usage: "Remove one or more stacks",
			Flags: flags.Set{flags.Bool("detach", "d", "Do not wait for stack removal").WithDefault("true")}, Arity: command.AtLeastOne, Run: runRemove,
		},
		{Name: "services", Args: "STACK", Usage: "List the services in the stack", Flags: command.ListFlags(), Arity: command.One, Run: command.Connected(runServices)},
	})
	slices.SortFunc(all, func(a, b command.Spec) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// ofStack returns a filter for the objects of a stack.
func ofStack(name string) filters.Args {
	return filters.NewArgs(filters.Arg("label", compose.LabelNamespace+"="+name))
}

func validStacks(names []string) error {
	for _, name := range names {
		if !compose.ValidName(name) {
			return fmt.Errorf("invalid stack name: %q", name)
		}
	}
	return nil
}

func runServices(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	which := in.Filters()
	which.Add("label", compose.LabelNamespace+"="+in.Args[0])
	services, err := api.ServiceList(ctx, swarm.ServiceListOptions{Filters: which, Status: !in.Bool("quiet") || in.Changed("format")})
	if err != nil {
		return err
	}
	if len(services) == 0 {
		fmt.Fprintf(cli.Err, "Nothing found in stack: %s\n", in.Args[0])
		return nil
	}
	slices.SortStableFunc(services, func(a, b swarm.Service) int { return format.Naturally(a.Spec.Name, b.Spec.Name) })
	return service.Table(services).Write(cli.Out, command.ListFormat(in, "{{.ID}}"))
}

func runTasks(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	which, err := service.TaskFilters(ctx, cli, in)
	if err != nil {
		return err
	}
	which.Add("label", compose.LabelNamespace+"="+in.Args[0])
	tasks, err := api.TaskList(ctx, swarm.TaskListOptions{Filters: which})
	if err != nil {
		return err
	}
	if len(tasks) == 0 {
		return fmt.Errorf("nothing found in stack: %s", in.Args[0])
	}
	return service.PrintTasks(ctx, cli, in, tasks, false)
}
