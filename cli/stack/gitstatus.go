package stack

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func gitCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "status", Args: "STACK", Usage: "Show the health of a stack and its services, and the result of its last deployment",
			Flags: flags.Set{flags.Text("format", "f", format.InspectUsage), command.NoTruncFlag()}, Arity: command.One, Run: runStatus,
			Examples: stackStatusExamples,
		},
		{
			Name:     "unfollow",
			Args:     "STACK [STACK...]",
			Usage:    "Stop deploying a stack from git, and leave the stack running unchanged",
			Arity:    command.AtLeastOne,
			Run:      runUnfollow,
			Examples: unfollowExamples,
		},
	}
}

func runUnfollow(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveGitStack)
}

// gitLines calls line for each fact that "stack status" shows about the deployments from git.
func gitLines(g api.GitStatus, line func(label, value string)) {
	line("Follows", deploy.Followed(&g.GitSpec))
	if g.Path != "." {
		line("Path", g.Path)
	}
	line("Host key", g.HostKey)
	if r := g.Requester; r != nil {
		line("Deploys as", api.DescribeCaller(r.Means, r.Name, r.Person))
	}
	line("Error", g.Problem)
	line("Checks", strings.Join(g.WaitForChecks, ", "))
	if g.Waiting != nil {
		line("Waiting", g.Waiting.String())
	}
	line("Previews", strings.TrimSuffix(strings.Join(g.PreviewBranches, ", ")+": "+g.BranchProblem, ": "))
	for _, b := range g.Branches {
		if b.Problem == "" {
			line("Branch", b.Name+": stack "+b.Stack)
		} else {
			line("Branch", b.Name+": no preview: "+b.Problem)
		}
	}
	if d := g.Live; d != nil {
		line("Deployed", api.ShortCommit(d.Commit)+" "+format.Ago(d.EndedAt)+": "+d.Subject)
	}
	line("Drift", strings.Join(g.Drift, ", "))
	line("No image", strings.Join(g.MissingImages, ", "))
	for _, problem := range g.Problems {
		line("Service", strings.TrimSuffix(problem.Service+": "+string(problem.State)+": "+problem.Why, ": "))
	}
	line("Webhook", g.RecheckProblem)
	if d := g.Last; d != nil {
		if d.State != api.GitDeployed {
			line("Last commit", api.ShortCommit(d.Commit)+" "+string(d.State)+" "+format.Ago(cmp.Or(d.EndedAt, d.StartedAt))+": "+d.Subject)
		}
		line("Not fetched", strings.ReplaceAll(d.Unfetched, "\n", ", "))
		line("No status", d.Unreported)
	}
}

// gitColumns returns the "stack ls" columns for a stack that is deployed from git.
func gitColumns(g api.GitStatus) (commit string, deployed time.Time, status string) {
	if g.Live != nil {
		commit, deployed = api.ShortCommit(g.Live.Commit), g.Live.EndedAt
	}
	notes := gitNotes(g)
	if g.Last == nil && len(notes) == 0 {
		return commit, deployed, "fetching"
	}
	return commit, deployed, cmp.Or(strings.Join(notes, "; "), inSync)
}

// gitNotes returns the ways in which a stack differs from its repository.
func gitNotes(g api.GitStatus) (notes []string) {
	if g.Problem != "" {
		notes = append(notes, "cannot follow")
	}
	if g.Waiting != nil {
		notes = append(notes, api.ShortCommit(g.Waiting.Commit)+" waits for checks")
	}
	if g.Last != nil && g.Last.State != api.GitDeployed {
		notes = append(notes, api.ShortCommit(g.Last.Commit)+" "+string(g.Last.State))
	}
	if len(g.MissingImages) > 0 {
		notes = append(notes, "image missing: "+strings.Join(g.MissingImages, ", "))
	}
	// A deployment in progress and a missing image already explain why a service does not run.
	if g.Last == nil || g.Last.State != api.GitDeploying {
		notes = append(notes, problemNotes(slices.DeleteFunc(slices.Clone(g.Problems), func(p api.ServiceProblem) bool {
			return slices.Contains(g.MissingImages, p.Service)
		}))...)
	}
	if len(g.Drift) > 0 {
		notes = append(notes, "drift: "+strings.Join(g.Drift, ", "))
	}
	return notes
}
