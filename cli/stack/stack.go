// Package stack has the commands for stacks, and for their quotas.
package stack

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Commands returns the subcommands of "shoal stack".
func Commands() []command.Spec {
	all := slices.Concat(fileCommands(), gitCommands(), releaseCommands(), deploymentCommands(), protectionCommands(), []command.Spec{
		{
			Name: "deploy", Aliases: []string{"up"}, Args: stackArgs, Usage: "Deploy a new stack or update an existing stack",
			Flags: deployFlags(), Arity: stackArity, Run: hidingDecrypted(runDeploy, never),
			Examples: deployExamples,
		},
		{
			Name:     "ls",
			Aliases:  []string{"list"},
			Usage:    "List stacks",
			Flags:    flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()},
			Arity:    command.None,
			Run:      command.Connected(runList),
			Examples: listExamples,
		},
		{
			Name: "plan", Args: stackArgs, Usage: "Show what deploying a stack would change, and where its tasks would run",
			Flags: planFlags(), Arity: stackArity, Run: hidingDecrypted(runPlan, withFormat),
			Examples: planExamples,
		},
		{
			Name: "ps", Args: "STACK", Usage: "List the tasks in the stack", Flags: service.TaskFlags(), Arity: command.One, Run: command.Connected(runTasks),
			Examples: tasksExamples,
		},
		{
			Name: "rm", Aliases: []string{"remove", "down"}, Args: "STACK [STACK...]", Usage: "Remove one or more stacks",
			Flags: flags.Set{flags.Bool("detach", "d", "Do not wait for stack removal").WithDefault("true")}, Arity: command.AtLeastOne, Run: runRemove,
			Examples: removeExamples,
		},
		{
			Name:     "services",
			Args:     "STACK",
			Usage:    "List the services in the stack",
			Flags:    command.ListFlags(),
			Arity:    command.One,
			Run:      command.Connected(runServices),
			Examples: servicesExamples,
		},
	})
	for i, spec := range all {
		all[i] = withFolderStack(spec)
	}
	slices.SortFunc(all, func(a, b command.Spec) int { return strings.Compare(a.Name, b.Name) })
	return all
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
		suggest.NothingInStack(ctx, cli, in.Args[0])
		return nil
	}
	slices.SortStableFunc(services, func(a, b swarm.Service) int { return format.Naturally(a.Spec.Name, b.Spec.Name) })
	return service.PrintList(ctx, cli, in, services)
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
		return suggest.UnknownStack(in.Args[0], fmt.Errorf("nothing found in stack: %s", in.Args[0]))
	}
	return service.PrintTasks(ctx, cli, in, tasks, false)
}

func runList(ctx context.Context, cli *command.CLI, conn command.API, in command.Input) error {
	services, err := conn.ServiceList(ctx, swarm.ServiceListOptions{Filters: filters.NewArgs(filters.Arg("label", compose.LabelNamespace))})
	if err != nil {
		return err
	}
	fromGit, err := cli.Cluster().GitStacks(ctx)
	if err != nil {
		return err
	}
	previews, _ := cli.Cluster().StackPreviews(ctx) // The list is also useful without them.
	stacks := table(services, fromGit, previews)
	if len(fromGit)+len(previews) > 0 || strings.Contains(in.Text("format"), "Status") || strings.Contains(in.Text("format"), "json") {
		addProblems(stacks, fromGit, previews, problemsByStack(ctx, cli))
	}
	return cli.PrintTable(stacks, in.Text("format"))
}

// table lists stacks with their number of services. It shows only Docker's columns unless a stack is deployed
// from git or is a preview environment.
func table(services []swarm.Service, fromGit []api.GitStatus, previews []api.StackPreview) format.Table {
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Services": "SERVICES", "Commit": "COMMIT", "Deployed": "DEPLOYED", "Status": "STATUS"},
		Default: "{{.Name}}\t{{.Services}}",
		Wrapped: "Status",
	}
	count, rows := map[string]int{}, map[string]format.Row{}
	row := func(name string) format.Row {
		if rows[name] == nil {
			rows[name] = format.Row{"Name": name, "Services": "0", "Commit": "", "Deployed": "", "Status": ""}
			rows[name]["Raw"] = format.Raw{"Services": 0, "DeployedAt": nil, "ExpiresAt": nil}
			t.Rows = append(t.Rows, rows[name])
		}
		return rows[name]
	}
	raw := func(name string) format.Raw { return row(name)["Raw"].(format.Raw) }
	for _, service := range services {
		name := service.Spec.Labels[compose.LabelNamespace]
		count[name]++
		row(name)["Services"] = strconv.Itoa(count[name])
		raw(name)["Services"] = count[name]
	}
	for _, g := range fromGit {
		r := row(g.Stack)
		commit, deployed, status := gitColumns(g)
		r["Commit"], r["Deployed"], r["Status"] = commit, format.Ago(deployed), status
		raw(g.Stack)["DeployedAt"] = format.Timestamp(deployed)
	}
	for _, p := range previews {
		row(p.Stack)["Status"] = previewState(p, time.Now())
		raw(p.Stack)["ExpiresAt"] = format.Timestamp(p.Until)
	}
	if len(fromGit) > 0 {
		t.Default += "\t{{.Commit}}\t{{.Deployed}}"
	}
	if len(fromGit)+len(previews) > 0 {
		t.Default += "\t{{.Status}}"
	}
	slices.SortFunc(t.Rows, func(a, b format.Row) int { return format.Naturally(a["Name"].(string), b["Name"].(string)) })
	return t
}

// previewState describes which stack a preview environment is a copy of, and when the preview expires.
func previewState(p api.StackPreview, now time.Time) string {
	if p.Ending || !p.Until.After(now) {
		return "preview of " + p.Of + ", being removed"
	}
	return "preview of " + p.Of + ", expires in " + strings.ToLower(units.HumanDuration(p.Until.Sub(now)))
}
