package cli

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/stack"
	"shoal/internal/api"
	"shoal/internal/visible"
)

// commitCommands are what the leader runs for stacks that follow a repository. They read a request from stdin and
// write the answer to stdout, in JSON.
func (s *invocation) commitCommands() []command.Spec {
	return []command.Spec{
		{Name: "fetch", Usage: "Fetch a commit, for the daemon", Arity: command.None, Flags: flags.Set{}, Run: s.fetchCommit},
		{Name: "deploy", Args: "DIR", Usage: "Deploy the commit in DIR, for the daemon", Arity: command.One, Flags: flags.Set{}, Run: s.deployCommit},
	}
}

var errNoCommits = errors.New("there are no commits to fetch or deploy here")

func (s *invocation) fetchCommit(ctx context.Context, cli *command.CLI, _ command.Input) error {
	if s.app.FetchCommit == nil {
		return errNoCommits
	}
	var request api.GitFetch
	if err := json.NewDecoder(cli.In).Decode(&request); err != nil {
		return err
	}
	found, err := s.app.FetchCommit(ctx, request)
	if err != nil {
		return err
	}
	return json.NewEncoder(visible.Raw(cli.Out)).Encode(found)
}

// deployCommit runs "stack deploy" in a commit, with all its output on stderr.
func (s *invocation) deployCommit(ctx context.Context, cli *command.CLI, in command.Input) error {
	if s.app.EnterCommit == nil {
		return errNoCommits
	}
	var job api.GitJob
	if err := json.NewDecoder(cli.In).Decode(&job); err != nil {
		return err
	}
	host, err := s.app.EnterCommit(in.Args[0])
	if err != nil {
		return err
	}
	within := s.app.newInvocation(ctx, strings.NewReader(""), cli.Err, cli.Err)
	defer within.Close()
	within.Checkout = &command.Checkout{Source: job.Source(job.Commit), AgeKeys: job.Keys}
	args, err := stack.CommitArgs(job.GitSpec)
	if err == nil {
		err = within.run(ctx, append([]string{"shoal", "--host", host}, args...))
	}
	if err == nil && ctx.Err() != nil { // by hand, that only ends the waiting
		err = errors.New("the deployment was interrupted before its services had converged")
	}
	result := api.GitResult{Began: within.Checkout.Began}
	result.ExitCode, result.Error = within.ending(err)
	return json.NewEncoder(visible.Raw(cli.Out)).Encode(result)
}
