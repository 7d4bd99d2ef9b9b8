package cli

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// commitCommands returns the internal commands that the leader runs for stacks that are deployed from git.
// They read a JSON request from stdin and write a JSON response to stdout.
func (s *invocation) commitCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "fetch", Usage: "Fetch a git commit (used internally by the daemon)", Arity: command.None, Flags: flags.Set{}, Run: s.fetchCommit,
			Hidden: true,
		},
		{
			Name:   "deploy",
			Args:   "DIR",
			Usage:  "Deploy the git commit in DIR (used internally by the daemon)",
			Arity:  command.One,
			Flags:  flags.Set{},
			Run:    s.deployCommit,
			Hidden: true,
		},
		{
			Name:   "render",
			Args:   "DIR",
			Usage:  "Convert the stored Compose files of a stack in DIR (used internally by the daemon)",
			Arity:  command.One,
			Flags:  flags.Set{},
			Run:    s.renderStack,
			Hidden: true,
		},
	}
}

var errNoCommits = errors.New("fetching and deploying git commits is not supported on this system")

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

// deployCommit deploys a stack from a git commit, and writes all output of the deployment to stderr.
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
	within.UseLogin(&login.Login{Host: host})
	var result api.GitResult
	if job.DryRun {
		result.Plan, err = stack.PlanCommit(ctx, within.CLI, job)
	} else {
		result, err = stack.DeployCommit(ctx, within.CLI, job)
	}
	result.ExitCode, result.Error = within.exitStatus(err)
	return json.NewEncoder(visible.Raw(cli.Out)).Encode(result)
}
