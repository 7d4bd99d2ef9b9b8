package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// PSCommand returns the "shoal ps" command.
func PSCommand() command.Spec {
	return command.Spec{
		Name: "ps", Args: "[STACK|SERVICE...]", Usage: "List stacks and services with their health, and the reason for each problem",
		Arity: command.AnyNumber, Run: runPS, Targets: command.AllArguments,
		Flags: flags.Set{
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
			flags.Bool("problems", "", "Show only the stacks and services that need attention"),
			flags.Bool("quiet", "q", "Only display service names"),
		},
		Examples: []command.Example{
			{Purpose: "Show the health of every stack and service", Command: "shoal ps"},
			{Purpose: "Show the problems of one stack", Command: "shoal ps --problems shop"},
			{Purpose: "Print the health of a service for a script", Command: "shoal ps --format '{{.Health}}' shop_web"},
		},
	}
}

// healthRow is a line of "shoal ps". A row without a name is about the git deployments of its stack.
type healthRow struct {
	ID, Stack, Name, Mode, Image string
	Running, Desired             uint64
	// Replicas is "-" for a service that runs no task on purpose.
	Replicas  string
	Endpoints string
	health.Summary
}

func runPS(ctx context.Context, cli *command.CLI, in command.Input) error {
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return err
	}
	fromGit, err := cli.Cluster().GitStacks(ctx)
	if err != nil {
		return err
	}
	rows, unknown := selectRows(healthRows(overview.Services, fromGit), in.Args)
	if unknown != nil && len(rows) == 0 {
		return unknown
	}
	rows = slices.DeleteFunc(rows, func(r healthRow) bool {
		return in.Bool("problems") && !r.NeedsAttention || in.Bool("quiet") && r.Name == ""
	})
	how := command.ListFormat(in, "{{.Name}}")
	if err := cli.PrintTable(healthTable(rows), how); err != nil {
		return err
	}
	if how == "" && len(in.Args) == 0 {
		warnOfNodes(cli, overview.Nodes)
	}
	return unknown
}

// warnOfNodes names the nodes that have a problem, because they often explain the problems of services.
func warnOfNodes(cli *command.CLI, nodes []api.NodeOverview) {
	nodes = slices.DeleteFunc(nodes, func(n api.NodeOverview) bool { return !health.NeedsAttention(n.Condition) })
	if len(nodes) == 1 {
		cli.Warnf("node %s: %s", nodes[0].Name, nodes[0].Why)
	} else if len(nodes) > 1 {
		cli.Warnf("%d nodes need attention: see 'shoal node ls'", len(nodes))
	}
}

// healthRows returns the rows sorted by stack and name. Services without a stack come last.
func healthRows(services []api.ServiceOverview, fromGit []api.GitStatus) []healthRow {
	rows, hasServices := []healthRow{}, map[string]bool{}
	for _, o := range services {
		row := healthRow{
			ID: o.ID, Stack: o.Stack, Name: o.Name, Mode: o.Mode, Image: o.Image, Running: o.Running, Desired: o.Desired,
			Replicas: "-", Endpoints: strings.Join(slices.Concat(o.Addresses, o.Ports), ", "), Summary: health.Summarize(o),
		}
		if o.Idle == "" {
			row.Replicas = fmt.Sprintf("%d/%d", o.Running, o.Desired)
		}
		rows, hasServices[o.Stack] = append(rows, row), true
	}
	for _, g := range fromGit {
		if summary := gitSummary(g); summary.NeedsAttention || !hasServices[g.Stack] {
			rows = append(rows, healthRow{Stack: g.Stack, Replicas: "-", Summary: summary})
		}
	}
	slices.SortFunc(rows, func(a, b healthRow) int {
		return cmp.Or(min(1, len(b.Stack))-min(1, len(a.Stack)), format.Naturally(a.Stack, b.Stack), format.Naturally(a.Name, b.Name))
	})
	return rows
}

// gitSummary describes the deployments of a stack from git, whose failures the services do not show.
func gitSummary(g api.GitStatus) health.Summary {
	warning := health.Summary{Health: string(api.Warned), NeedsAttention: true}
	switch {
	case g.Problem != "":
		warning.Reason = "cannot deploy from git: " + g.Problem
	case g.Last == nil && g.Waiting != nil:
		return health.Summary{Health: string(api.ServiceStarting), Reason: g.Waiting.String()}
	case g.Last == nil || g.Last.State == api.GitDeploying:
		return health.Summary{Health: string(api.ServiceStarting), Reason: "deploying from git"}
	case g.Last.State != api.GitDeployed:
		warning.Reason = fmt.Sprintf("commit %s %s: see 'shoal stack status %s'", api.ShortCommit(g.Last.Commit), g.Last.State, g.Stack)
	default:
		return health.Summary{Health: string(api.Stopped), Reason: "the stack has no services"}
	}
	return warning
}

// selectRows returns the rows of the named stacks and services, and an error for the names that match nothing.
func selectRows(rows []healthRow, names []string) (selected []healthRow, unknown error) {
	for _, name := range names {
		if !slices.ContainsFunc(rows, func(r healthRow) bool { return r.matches(name) }) {
			unknown = errors.Join(unknown, suggest.UnknownStackOrService(name, fmt.Errorf("no such stack or service: %s", name)))
		}
	}
	return slices.DeleteFunc(rows, func(r healthRow) bool { return len(names) > 0 && !slices.ContainsFunc(names, r.matches) }), unknown
}

// shortIDLength is the length of the IDs that "service ls" prints.
const shortIDLength = 12

func (r healthRow) matches(name string) bool {
	return name != "" && (name == r.Stack || name == r.Name) || len(name) >= shortIDLength && strings.HasPrefix(r.ID, name)
}

// healthColumns are the default columns that "ps" and "stack status" share.
const healthColumns = "{{or .Name \"-\"}}\t{{.Replicas}}\t{{.Health}}\t{{.Reason}}"

func healthTable(rows []healthRow) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Stack": "STACK", "Name": "SERVICE", "Mode": "MODE", "Image": "IMAGE", "Running": "RUNNING", "Desired": "DESIRED",
			"Replicas": "REPLICAS", "Endpoints": "ENDPOINTS", "Health": "HEALTH", "Reason": "REASON", "NeedsAttention": "NEEDS ATTENTION",
		},
		Default: "{{or .Stack \"-\"}}\t" + healthColumns,
		Wrapped: "Reason",
	}
	for _, r := range rows {
		t.Rows = append(t.Rows, format.Row{
			"ID": r.ID, "Stack": r.Stack, "Name": r.Name, "Mode": r.Mode, "Image": r.Image, "Running": r.Running, "Desired": r.Desired,
			"Replicas": r.Replicas, "Endpoints": r.Endpoints, "Health": r.Health, "Reason": r.Reason, "NeedsAttention": r.NeedsAttention,
			"Raw": format.Raw{"RunningTasks": r.Running, "DesiredTasks": r.Desired},
		})
	}
	return t
}
