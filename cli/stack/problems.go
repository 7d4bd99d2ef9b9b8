package stack

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// inSync is the status of a stack that runs the newest commit of its repository.
const inSync = "in sync"

// problemsByStack says which of the services do not run as they were deployed, keyed by stack. It returns nothing if the
// leader does not show the health of services to this caller.
func problemsByStack(ctx context.Context, cli *command.CLI) map[string][]api.ServiceProblem {
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return nil
	}
	problems := map[string][]api.ServiceProblem{}
	for _, o := range overview.Services {
		if o.Problem != nil {
			problems[o.Stack] = append(problems[o.Stack], *o.Problem)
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
