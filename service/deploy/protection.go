package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// CheckProtection returns an error if the stack is protected, and does not accept a deployment of these files. The leader
// checks that, too, but only after the build, and it cannot see the files.
func (p *Prior) CheckProtection(ctx context.Context, stack *compose.Stack, options Options) error {
	if !p.isProtected || options.onlyVariables {
		return nil
	}
	request := api.DeploymentRequest{Source: stack.Source, Checkout: stack.Checkout, NamesStack: options.NamesStack}
	if err := request.CheckForProtectedStack(stack.Name); err != nil {
		return err
	}
	// A checkout counts as clean although it has an ignored override file, which often has the settings for development.
	for _, file := range stack.LocalFiles {
		if !isCommitted(ctx, file) {
			return api.RefuseForProtectedStack(stack.Name, fmt.Sprintf(
				"its Compose files must be committed, but %s is not: commit the file, or name only the other files with --file", file))
		}
	}
	return nil
}

// isCommitted reports whether a file is in the current commit of its checkout, and has no changes.
func isCommitted(ctx context.Context, file string) bool {
	if _, err := os.Stat(file); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	git := exec.CommandContext(ctx, "git", "--no-optional-locks", "--literal-pathspecs", "-c", "core.fsmonitor=false",
		"status", "--porcelain", "--ignored", "--untracked-files=all", "--", filepath.Base(file))
	git.Dir = filepath.Dir(file)
	status, err := git.Output()
	return err == nil && len(status) == 0
}
