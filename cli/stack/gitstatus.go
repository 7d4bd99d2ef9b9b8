package stack

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

func gitCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "status", Args: "STACK", Usage: "Show how a stack follows its repository, and the output of its last deployment",
			Flags: flags.Set{flags.Text("format", "f", format.InspectUsage)}, Arity: command.One, Run: runStatus,
		},
		{Name: "unfollow", Args: "STACK [STACK...]", Usage: "Stop following a repository, and leave the stack as it is", Arity: command.AtLeastOne, Run: runUnfollow},
	}
}

func runUnfollow(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Remove(ctx, gitStacks+"/", in.Args)
}

// unfollow ends the following of a stack, and reports whether there was one.
func unfollow(ctx context.Context, cli *command.CLI, stack string) (bool, error) {
	// Who may only remove services must be able to remove a stack that follows nothing.
	err := cli.Ask(ctx, http.MethodGet, gitPath(stack), nil, nil)
	if err == nil {
		err = cli.Ask(ctx, http.MethodDelete, gitPath(stack), nil, nil)
	}
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

func runStatus(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Changed("format") {
		return cli.Inspect(in, command.Lookup[api.GitStatus](ctx, cli, gitStacks+"/"), nil)
	}
	var g api.GitStatus
	if err := cli.Ask(ctx, http.MethodGet, gitPath(in.Args[0]), nil, &g); err != nil {
		return err
	}
	var p format.Page
	line := func(label, value string) {
		if value != "" {
			p.Line("%-12s %s", label+":", value)
		}
	}
	line("Follows", followed(&g.GitSpec))
	if g.Path != "." {
		line("Path", g.Path)
	}
	line("Host key", g.HostKey)
	if r := g.Requester; r != nil {
		line("Rights of", r.Means+" "+r.Name)
	}
	line("Error", g.Problem)
	if d := g.Live; d != nil {
		line("Deployed", api.ShortCommit(d.Commit)+" "+format.Ago(d.EndedAt)+": "+d.Subject)
	}
	line("Drift", strings.Join(g.Drift, ", "))
	if d := g.Last; d != nil {
		if d.State != api.GitDeployed {
			line("Last commit", api.ShortCommit(d.Commit)+" "+string(d.State)+" "+format.Ago(cmp.Or(d.EndedAt, d.StartedAt))+": "+d.Subject)
		}
		line("No status", d.Unreported)
		p.Line("")
		for text := range strings.Lines(d.Output) {
			p.Line("%s", strings.TrimRight(text, "\r\n"))
		}
	}
	return p.Flush(cli.Out)
}

// gitColumns returns what "stack ls" says of a stack that follows a repository.
func gitColumns(g api.GitStatus) (commit string, deployed time.Time, status string) {
	if g.Live != nil {
		commit, deployed = api.ShortCommit(g.Live.Commit), g.Live.EndedAt
	}
	var notes []string
	if g.Problem != "" {
		notes = append(notes, "cannot follow")
	}
	if g.Last != nil && g.Last.State != api.GitDeployed {
		notes = append(notes, api.ShortCommit(g.Last.Commit)+" "+string(g.Last.State))
	}
	if len(g.Drift) > 0 {
		notes = append(notes, "drift: "+strings.Join(g.Drift, ", "))
	}
	if g.Last == nil && len(notes) == 0 {
		return commit, deployed, "fetching"
	}
	return commit, deployed, cmp.Or(strings.Join(notes, "; "), "in sync")
}
