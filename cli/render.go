package cli

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
)

// renderStack converts the stored sources of a stack with new variables, in the sandbox that git commits are deployed in.
func (s *invocation) renderStack(ctx context.Context, cli *command.CLI, in command.Input) error {
	if s.app.EnterCommit == nil {
		return errNoCommits
	}
	var job api.RenderJob
	if err := json.NewDecoder(cli.In).Decode(&job); err != nil {
		return err
	}
	if _, err := s.app.EnterCommit(in.Args[0]); err != nil {
		return err
	}
	files, err := os.Getwd() // The working directory is one level below the sandbox's root.
	if err != nil {
		return err
	}
	var result api.RenderResult
	stack, err := compose.Render(ctx, filepath.Dir(files), job)
	if err == nil {
		result.Stack, err = json.Marshal(stack)
	}
	if err != nil {
		result.Problem = err.Error()
	}
	return json.NewEncoder(visible.Raw(cli.Out)).Encode(result)
}
