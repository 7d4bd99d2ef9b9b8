package stack

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// checkWaiter follows a commit that waits for its checks.
type checkWaiter struct {
	cli   *command.CLI
	quiet bool
	began time.Time
	shown string
	// hasPassed is set once the commit that the command is about no longer waits.
	hasPassed bool
}

// isBlocked reports whether a command still waits for checks. A command that sets them is about the newest commit. A change
// of variables is about whichever commit the managers deploy.
func (w *checkWaiter) isBlocked(asked, now *api.GitStack) bool {
	hasBegun := now.Last != nil && now.Last.Given >= asked.Given
	w.hasPassed = w.hasPassed || hasBegun && (now.Waiting == nil || len(asked.WaitForChecks) == 0)
	return !w.hasPassed && now.Waiting != nil
}

// observe prints what has changed. It returns an error if the command should stop waiting.
func (w *checkWaiter) observe(g *api.GitStack) error {
	const outlook = "\nThis commit was not deployed. The managers deploy the newest commit as soon as its checks have succeeded."
	text := g.Waiting.String()
	switch {
	case g.Problem != "":
		return fmt.Errorf("repository %s: %s; the managers try again each minute", g.URL, g.Problem)
	case g.Waiting.HasFailed() || g.Waiting.Problem != "":
		return command.ExitError{Code: command.ExitFailed, Msg: text + outlook}
	case time.Since(w.began) > g.ConvergeWithin():
		return command.ExitError{Code: command.ExitTimedOut, Msg: text + outlook}
	case text != w.shown && !w.quiet:
		w.shown = text
		fmt.Fprintln(w.cli.Out, capitalized(text))
	}
	return nil
}

// warnOfDroppedChecks names the checks that new settings no longer require, because a forgotten flag deploys untested commits.
func warnOfDroppedChecks(ctx context.Context, cli *command.CLI, next *api.GitSpec) {
	current, _ := cli.Cluster().GitStack(ctx, next.Stack) // The stack may be new, and the next request reports any other error.
	for _, name := range current.WaitForChecks {
		if !slices.Contains(next.WaitForChecks, name) {
			cli.Warnf("stack %s no longer waits for the check %q, because this command has no --wait-for-check for it", next.Stack, name)
		}
	}
}
