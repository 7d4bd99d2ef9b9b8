package executor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

// report returns an error about the services that have not converged.
func (w *waiter) report(ctx context.Context, timedOut bool) error {
	report := &events.RolloutError{Skipped: w.Waiting()}
	var results []api.ReleaseResult
	var hints []string
	for _, f := range w.Followers {
		if f.Result == health.Succeeded {
			continue
		}
		failure := events.ServiceFailure{Name: f.Service.Spec.Name, Task: w.culprit(ctx, f)}
		failure.Result, failure.Reason = f.Outcome(cmp.Or(w.Timeout, w.submitter.timeout), time.Now())
		if failure.Task != nil {
			failure.Details, failure.Outcome = observe.Diagnose(ctx, w.cluster, failure.Name, *failure.Task, f.Update, failure.Reason)
		}
		if f.FailedUpdate != nil {
			failure.Details = append(w.describeFailedUpdate(ctx, f), failure.Details...)
		}
		if hint := f.PeerNamesHint(failure.Details); hint != "" {
			hints = append(hints, hint)
		}
		report.Services = append(report.Services, failure)
		results = append(results, failure.Result)
	}
	switch {
	case len(report.Skipped) == 0:
	case timedOut:
		results = append(results, api.ReleaseTimedOut)
	case len(results) == 0: // Otherwise the result is that of the dependencies, which are the reason for skipping.
		results = append(results, api.ReleaseFailed)
	}
	for _, result := range []api.ReleaseResult{api.ReleaseFailed, api.ReleaseRolledBack, api.ReleaseUnplaceable, api.ReleaseTimedOut} {
		if slices.Contains(results, result) {
			report.Result = result
			w.advise(ctx, report, hints)
			return report
		}
	}
	return nil
}

// describeFailedUpdate returns the original failure of a service whose rollback has failed, too.
func (w *waiter) describeFailedUpdate(ctx context.Context, f *decide.Follower) []string {
	name, update := f.Service.Spec.Name, *f.FailedUpdate
	lines := []string{"service " + name + ": " + update.Message}
	if task, err := w.cluster.Task(ctx, update.Reason.Task); err == nil {
		lines, _ = observe.Diagnose(ctx, w.cluster, name, task, update, update.Message)
	}
	return append(lines, "the previous version does not start either:")
}

// hasRestorePoint reports whether "stack rollback --with-data" has data to return to.
func (d *execution) hasRestorePoint(ctx context.Context) bool {
	points, _ := d.cluster.RestorePoints(ctx, d.stack.Name) // Without the list, the command is not recommended.
	return len(points) > 0
}

// culprit returns the task that shows why a service has not converged, or nil.
func (w *waiter) culprit(ctx context.Context, f *decide.Follower) *swarm.Task {
	if f.Culprit != "" {
		// Fetch the task by ID, because after a rollback the observed tasks no longer include the tasks of
		// the failed revision.
		if found, err := w.cluster.Task(ctx, f.Culprit); err == nil {
			return &found
		}
	}
	return f.Failure
}

// advise adds the user's next step to a report, and whether the deployment should be reverted. hints name likely causes.
func (w *waiter) advise(ctx context.Context, report *events.RolloutError, hints []string) {
	releases, _ := w.cluster.Releases(ctx, w.stack.Name) // Without the history, no rollback is recommended.
	after := w.Aftermath(w.stack.Name, slices.ContainsFunc(releases, func(r api.Release) bool { return r.Worked() }))
	after.HasRestorePoint = after.MayHaveChangedData && w.hasRestorePoint(ctx)
	after.SavedPoint = w.savedPoint != "" && w.stack.Source != api.SourceOneOff // A one-off command has printed its own way back.
	after.Hints = hints
	after.FromGit = w.Unattended
	after.IsRollback = w.release != 0
	after.FromFolder = slices.ContainsFunc(w.Followers, func(f *decide.Follower) bool { return f.Service.Spec.Labels[decide.FolderLabel] != "" })
	var failed []decide.FailedService
	for _, s := range report.Services {
		failed = append(failed, decide.FailedService{Name: s.Name, Result: s.Result, Task: s.Task})
	}
	report.Next = after.NextStep(report.Result, failed)
	report.Revert = w.AdviseRevert(w.policy)
	after.CanRollBack = false
	report.Revert.Next = after.NextStep(report.Result, failed)
}
