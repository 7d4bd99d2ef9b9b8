package stack

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/service"
	"shoal/internal/api"
)

// lastLines is how many log lines of a failed task are shown.
const lastLines = 10

// report returns an error about the services that have not converged, with the exit code.
func (w *watch) report(ctx context.Context, timedOut bool) error {
	var lines []string
	code := 0
	worse := func(c int) {
		if code == 0 || c < code {
			code = c
		}
	}
	for _, f := range w.followers {
		if timedOut && !f.done {
			f.code, f.why = command.ExitTimedOut, "not converged after "+w.timeout.String()+healthWait(f.checked, time.Now())
			if f.unplaceable() {
				f.code, f.why = command.ExitUnplaceable, "tasks without a node"
			}
		}
		if f.code == 0 {
			continue
		}
		worse(f.code)
		lines = append(lines, fmt.Sprintf("service %s: %s", f.service.Spec.Name, f.why))
		lines = append(lines, w.culprit(ctx, f)...)
	}
	if len(w.pending) > 0 {
		lines = append(lines, "not created or updated, for what they depend on is not as far: "+strings.Join(w.waiting(), ", "))
		if timedOut {
			worse(command.ExitTimedOut)
		} else {
			worse(command.ExitFailed)
		}
	}
	if code == 0 {
		return nil
	}
	return command.ExitError{Code: code, Msg: strings.Join(lines, "\n")}
}

// culprit describes the task that shows why a service has not converged, with its last log lines.
func (w *watch) culprit(ctx context.Context, f *follower) []string {
	t := f.failed
	if f.culprit != "" {
		// After a rollback, the observed tasks exclude those of the failed revision.
		if found, _, err := w.Client.TaskInspectWithRaw(ctx, f.culprit); err == nil {
			t = &found
		}
	}
	if t == nil {
		return nil
	}
	names := service.NewResolver(w.deployment.CLI, false)
	text := "  task " + names.Task(ctx, *t)
	if t.NodeID != "" {
		text += " on " + names.Node(ctx, t.NodeID)
	}
	lines := []string{fmt.Sprintf("%s is %s: %s", text, t.Status.State, cmp.Or(t.Status.Err, t.Status.Message))}
	most := lastLines
	if t.Labels[api.OneOffLabel] != "" {
		most = service.BeforeLines
	}
	return append(lines, service.LastOutput(ctx, w.deployment.CLI, *t, most)...)
}
