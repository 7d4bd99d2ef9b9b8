package stack

import (
	"fmt"
	"time"

	"shoal/cli/command"
	"shoal/cluster/api"
)

// checkWaiter follows a commit that waits for its checks.
type checkWaiter struct {
	cli   *command.CLI
	quiet bool
	began time.Time
	shown string
}

// observe prints what has changed. It returns an error if the command should stop waiting.
func (w *checkWaiter) observe(g *api.GitStack) error {
	const outlook = "\nNothing was deployed. The managers deploy the newest commit as soon as its checks have succeeded."
	text := g.Waiting.String()
	switch {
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
