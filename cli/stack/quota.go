package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/rules/quota"
)

// QuotaCommands returns the subcommands of "shoal quota".
func QuotaCommands() []command.Spec {
	set := flags.Set{
		flags.CPUs("cpus", "Total CPUs that the stack's services may reserve (0 removes the limit)"),
		flags.Bytes("memory", "Total memory that the stack's services may reserve (0 removes the limit)"),
		flags.Many("ports", "", "list", `Ports that the stack may publish, such as 8000-8099,9000 ("" removes the limit)`, api.ParsePortRanges),
		flags.Int("tasks", "Maximum number of tasks that the stack may run at once (0 removes the limit)"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display stack names")}
	return []command.Spec{
		{
			Name:     "set",
			Args:     "STACK",
			Usage:    "Set limits on the total resources that the services of a stack can use",
			Flags:    set,
			Arity:    command.One,
			Flagged:  true,
			Run:      runQuotaSet,
			Examples: quotaSetExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List quotas and their current usage", Flags: list, Arity: command.None, Run: runQuotaList,
			Examples: quotaListExamples,
		},
		{
			Name: "inspect", Args: "STACK [STACK...]", Usage: "Display the quotas of one or more stacks, and what each service uses",
			Flags: flags.Set{flags.Text("format", "f", format.InspectUsage)}, Arity: command.AtLeastOne, Run: runQuotaInspect,
			Examples: quotaInspectExamples,
		},
		{
			Name:     "rm",
			Aliases:  []string{"remove"},
			Args:     "STACK [STACK...]",
			Usage:    "Remove the quotas of one or more stacks",
			Arity:    command.AtLeastOne,
			Run:      runQuotaRemove,
			Examples: quotaRemoveExamples,
		},
	}
}

func runQuotaSet(ctx context.Context, cli *command.CLI, in command.Input) error {
	change := api.QuotaChange{Stack: in.Args[0]}
	if in.Changed("cpus") {
		change.NanoCPUs = new(flags.Get[int64](in.Set, "cpus"))
	}
	if in.Changed("memory") {
		change.MemoryBytes = new(flags.Get[int64](in.Set, "memory"))
	}
	if in.Changed("tasks") {
		change.Tasks = new(int(flags.Get[int64](in.Set, "tasks")))
	}
	if in.Changed("ports") {
		change.Ports = append([]api.PortRange{}, slices.Concat(flags.Get[[][]api.PortRange](in.Set, "ports")...)...)
	}
	answer, err := cli.Cluster().SetQuota(ctx, change)
	if err != nil {
		return err
	}
	cli.Warn(answer.Warnings)
	fmt.Fprintln(cli.Out, change.Stack)
	return nil
}

func runQuotaList(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Quotas(ctx)
	if err != nil {
		return err
	}
	slices.SortStableFunc(found, func(a, b api.QuotaStatus) int { return format.Naturally(a.Stack, b.Stack) })
	return cli.PrintTable(quotaTable(found), command.ListFormat(in, "{{.Stack}}"))
}

func quotaTable(found []api.QuotaStatus) format.Table {
	t := format.Table{
		Headers: map[string]string{"Stack": "STACK", "CPUs": "CPUS", "Memory": "MEMORY", "Tasks": "TASKS", "Ports": "PORTS"},
		Default: "{{.Stack}}\t{{.CPUs}}\t{{.Memory}}\t{{.Tasks}}\t{{.Ports}}",
	}
	of := func(used, limit int64, text func(int64) string) string {
		if limit == 0 {
			return text(used) + " / -"
		}
		return text(used) + " / " + text(limit)
	}
	for _, q := range found {
		t.Rows = append(t.Rows, format.Row{
			"Stack":  q.Stack,
			"CPUs":   of(q.Used.NanoCPUs, q.Limits.NanoCPUs, quota.CPUs),
			"Memory": of(q.Used.MemoryBytes, q.Limits.MemoryBytes, quota.Memory),
			"Tasks":  of(int64(q.Used.Tasks), int64(q.Limits.Tasks), func(n int64) string { return strconv.FormatInt(n, 10) }),
			"Ports":  cmp.Or(api.PortRanges(q.Limits.Ports), "any"),
			"Raw": format.Raw{
				"CPUUsedCores": float64(q.Used.NanoCPUs) / 1e9, "CPULimitCores": format.If(q.Limits.NanoCPUs > 0, float64(q.Limits.NanoCPUs)/1e9),
				"MemoryUsedBytes": q.Used.MemoryBytes, "MemoryLimitBytes": format.If(q.Limits.MemoryBytes > 0, q.Limits.MemoryBytes),
				"Tasks": q.Used.Tasks, "TasksLimit": format.If(q.Limits.Tasks > 0, q.Limits.Tasks),
			},
		})
	}
	return t
}

func runQuotaInspect(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Inspect(in, command.Finder(ctx, cli, endpoint.Quota, endpoint.None{}), nil)
}

func runQuotaRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveQuota)
}
