package service

import (
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// PrintList prints the table of "service ls" and "stack services". On a terminal, a service that runs no task on purpose
// has a word such as "idle" instead of "0/1". Programs always get Docker's numbers.
func PrintList(ctx context.Context, cli *command.CLI, in command.Input, listed []swarm.Service) error {
	services := withRunReasons(ctx, cli, listed)
	table, how := Table(services), command.ListFormat(in, "{{.ID}}")
	runsNothing := func(s api.ServiceWithReason) bool { return s.ServiceStatus != nil && s.ServiceStatus.RunningTasks == 0 }
	if how == "" && command.IsInteractive(cli.Out) && slices.ContainsFunc(services, runsNothing) {
		overview, _ := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{}) // Without an answer, the numbers stay.
		idle := map[string]api.IdleState{}
		for _, o := range overview.Services {
			idle[o.ID] = o.Idle
		}
		for i, s := range services {
			table.Rows[i]["Replicas"] = idleReplicas(s, idle[s.ID])
		}
	}
	return cli.PrintTable(table, how)
}

// withRunReasons adds to the scheduled jobs in a list the reasons that describe their runs, which Docker's client drops.
func withRunReasons(ctx context.Context, cli *command.CLI, listed []swarm.Service) []api.ServiceWithReason {
	services := make([]api.ServiceWithReason, len(listed))
	jobs := map[string]*api.ServiceWithReason{}
	for i, s := range listed {
		services[i].Service = s
		if health.RunNote(s) != "" {
			jobs[s.ID] = &services[i]
		}
	}
	if len(jobs) == 0 {
		return services
	}
	found, _ := cli.Cluster().ServicesWithReasons(ctx, filters.NewArgs()) // Without an answer, a job has only its message.
	for _, s := range found {
		if job := jobs[s.ID]; job != nil {
			job.Reason = s.Reason
		}
	}
	return services
}

// idleReplicas returns the REPLICAS column for a terminal.
func idleReplicas(s api.ServiceWithReason, idle api.IdleState) string {
	switch idle {
	case "":
		return replicas(s)
	case api.IdleBetweenRuns:
		_, notes, _ := strings.Cut(replicas(s), " ")
		return strings.TrimSpace(string(idle) + " " + notes)
	}
	return string(idle)
}
