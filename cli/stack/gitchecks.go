package stack

import (
	"fmt"
	"slices"
	"strings"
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

// requiredChecks returns the checks that the commits of a stack must pass. Without --wait-for-check, the stack keeps its
// checks, because a forgotten flag would deploy untested commits.
func requiredChecks(cli *command.CLI, in command.Input, current *api.GitSpec) []string {
	if in.Changed("wait-for-check") {
		names := in.List("wait-for-check")
		if slices.Equal(names, []string{noChecks}) {
			return nil
		}
		return names
	}
	if len(current.WaitForChecks) > 0 && !in.Bool("quiet") {
		fmt.Fprintf(cli.Out, "Stack %s still waits for these checks: %s. To remove them, add --wait-for-check %s\n",
			current.Stack, strings.Join(current.WaitForChecks, ", "), noChecks)
	}
	return current.WaitForChecks
}

// noChecks is the value of --wait-for-check that removes all checks. It is not the empty string, which a script passes
// by mistake if a variable is not set.
const noChecks = "none"
