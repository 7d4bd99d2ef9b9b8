package stack

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/rules/standing"
)

// warnOfFiles prints the warnings about a project's files, and adds them to what its deployment records. stack is nil if the
// files have an error, which a known warning may explain.
func (f *stackFiles) warnOfFiles(stack *compose.Stack, warnings ...string) {
	var known deploy.KnownWarnings
	if stack != nil && stack.Sources != nil && stack.Sources.Compose && len(warnings) > 0 {
		stack.Sources.Warnings = append(stack.Sources.Warnings, warnings...)
		if f.ahead != nil {
			known = f.ahead.prior().Known
		}
	}
	for _, text := range warnings {
		if !known.Has(f.cli.Decrypted.Text(text)) {
			warn(f.cli, text)
		}
	}
}

// warnOfUnchanged prints the standing warnings of the services that a plan leaves as they are. The plan has those of the others.
func warnOfUnchanged(ctx context.Context, cli *command.CLI, plan *deploy.Plan) {
	all, err := cli.Cluster().StandingWarnings(ctx, endpoint.WarningParams{Stack: plan.Stack})
	if err != nil {
		return // The plan is complete without these warnings.
	}
	var texts []string
	for _, w := range all {
		if standing.ID(standing.About(w.Service, w.Text)) == standing.OrphanID(w.Service) {
			continue // The plan has the orphans of the local files.
		}
		isUnchanged := func(c api.PlannedChange) bool {
			return c.Kind == string(api.KindService) && c.Name == w.Service && c.Action == planner.Unchanged
		}
		text := cli.Decrypted.Text(standing.About(w.Service, w.Text))
		if slices.ContainsFunc(plan.Changes, isUnchanged) && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	warn(cli, texts...)
}
