package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

var (
	errKeepsFailing = errors.New("the tasks keep failing, and the cluster continues to restart them")
	// errCrashLoop does not end a wait, because the tasks may only need another service that has yet to start.
	errCrashLoop = fmt.Errorf("%w; press Ctrl-C to stop waiting", errKeepsFailing)
)

// reportedError replaces the text of an error with a report of several lines.
type reportedError struct {
	err   error
	lines []string
}

func (e reportedError) Error() string { return strings.Join(e.lines, "\n") }
func (e reportedError) Unwrap() error { return e.err }

// report describes why a service has not converged: first the cause, then the outcome, and then one next step.
func (c Client) report(ctx context.Context, name string, seen health.Observation, err error) error {
	if seen.Update().BeforeFailed() {
		return c.withBeforeOutput(ctx, seen, err)
	}
	var cause []string
	outcome, task := err.Error(), c.culprit(ctx, seen, err)
	if task != nil {
		cause, outcome = observe.Diagnose(ctx, c.Docker, name, *task, seen.Update(), outcome)
	}
	lines := append(cause, outcome, nextStep(name, seen, task, c.rollbackCommand(ctx, name), err))
	return reportedError{err, slices.DeleteFunc(lines, func(line string) bool { return line == "" })}
}

// culprit returns the task that shows why a service has not converged, or nil.
func (c Client) culprit(ctx context.Context, seen health.Observation, err error) *swarm.Task {
	if errors.As(err, new(UnplaceableError)) {
		return health.Unplaced(seen)
	}
	u := seen.Update()
	if u.Reason.Task == "" || !u.Paused() && !errors.As(err, new(health.RolledBackError)) {
		return health.LastFailure(seen)
	}
	// After a rollback, the observed tasks do not include those of the failed revision.
	task, _, err := c.Docker.TaskInspectWithRaw(ctx, u.Reason.Task)
	if err != nil {
		return nil // The message of the update has the cause, too.
	}
	return &task
}

// rollbackCommand returns the command that takes a service back to a revision that has not failed, or "" if none is known.
func (c Client) rollbackCommand(ctx context.Context, name string) string {
	history, err := c.Cluster.ServiceHistory(ctx, name)
	if err != nil {
		return "" // The advice must not hide the failure that it is about.
	}
	return health.RollbackCommand(name, history)
}

// nextStep returns the one thing to do about a failure, or "" if the error itself says it.
func nextStep(name string, seen health.Observation, culprit *swarm.Task, rollback string, err error) string {
	u, memory := seen.Update(), decide.MemoryStep(name, culprit, false)
	hasFailedUpdate := u.Paused() || u.CompletedWithFailures() && u.Reason.Code != api.ReasonServiceStarted
	switch {
	case errors.As(err, new(UnplaceableError)):
		return ""
	case memory != "":
		return memory
	case errors.As(err, new(health.RolledBackError)):
		return "fix the cause, and repeat the update"
	case u.Paused() && u.Rollback():
		return fmt.Sprintf("find a revision that worked with 'shoal service history %[1]s', and run 'shoal service rollback --to REVISION %[1]s'", name)
	case u.PreparationFailed(): // The old tasks still run.
		return fmt.Sprintf("fix the cause, and try again with 'shoal service update %s'", name)
	case hasFailedUpdate && rollback != "":
		return fmt.Sprintf("roll back with '%s'", rollback)
	case culprit == nil:
		return ""
	case culprit.Status.State == swarm.TaskStateRejected: // No container has run, so there are no logs.
		return fmt.Sprintf("fix the cause with 'shoal service update %s'", name)
	}
	return fmt.Sprintf("see the full output with 'shoal service logs %s'", name)
}
