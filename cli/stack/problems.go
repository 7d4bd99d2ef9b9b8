package stack

import (
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// inSync is the status of a stack that runs the newest commit of its repository.
const inSync = "in sync"

// problemsByStack says which of the services do not run as they were deployed, keyed by stack. It returns nothing if the
// leader does not show the health of services to this caller.
func problemsByStack(ctx context.Context, cli *command.CLI, services []swarm.Service) map[string][]api.ServiceProblem {
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return nil
	}
	return problemsOf(overview.Services, services)
}

// problemsOf returns the problems that the overviews of the services show, keyed by stack.
func problemsOf(overviews []api.ServiceOverview, services []swarm.Service) map[string][]api.ServiceProblem {
	updates, scheduled := map[string]health.Update{}, map[string]bool{}
	for _, s := range services {
		updates[s.ID] = health.NewUpdate(s.UpdateStatus, nil)
		scheduled[s.ID] = s.Spec.Labels[api.ScheduleLabel] != ""
	}
	problems := map[string][]api.ServiceProblem{}
	for _, o := range overviews {
		if scheduled[o.ID] && o.Task != "" {
			continue // A failed run of a scheduled job has its own alert, and the job still runs on schedule.
		}
		if p, has := health.ProblemOf(o, updates[o.ID]); has && o.Stack != "" {
			problems[o.Stack] = append(problems[o.Stack], p)
		}
	}
	return problems
}

// addProblems adds the problems of their services to the status of the stacks in "stack ls". The status of a stack that
// is deployed from git has them already.
func addProblems(stacks format.Table, fromGit []api.GitStatus, previews []api.StackPreview, problems map[string][]api.ServiceProblem) {
	for _, row := range stacks.Rows {
		name := row["Name"].(string)
		notes := problemNotes(problems[name])
		isPreview := slices.ContainsFunc(previews, func(p api.StackPreview) bool { return p.Stack == name })
		isFromGit := slices.ContainsFunc(fromGit, func(g api.GitStatus) bool { return g.Stack == name })
		switch {
		case len(notes) == 0:
		case isPreview:
			row["Status"] = row["Status"].(string) + "; " + strings.Join(notes, "; ")
		case !isFromGit:
			row["Status"] = strings.Join(notes, "; ")
		}
	}
}

// problemNotes groups problems for "stack ls", as in "down: shop_db, shop_web".
func problemNotes(problems []api.ServiceProblem) (notes []string) {
	var states []api.ServiceProblemState
	names := map[api.ServiceProblemState][]string{}
	for _, p := range problems {
		if names[p.State] == nil {
			states = append(states, p.State)
		}
		names[p.State] = append(names[p.State], p.Service)
	}
	for _, state := range states {
		notes = append(notes, string(state)+": "+strings.Join(names[state], ", "))
	}
	return notes
}
