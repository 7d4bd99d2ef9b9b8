package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
)

// report returns an error about the services that have not converged.
func (w *waiter) report(ctx context.Context, timedOut bool) error {
	report := &RolloutError{Skipped: w.waiting()}
	var results []api.ReleaseResult
	for _, f := range w.followers {
		if f.Result == health.Succeeded {
			continue
		}
		failure := ServiceFailure{Name: f.service.Spec.Name, Task: w.culprit(ctx, f)}
		failure.Result, failure.Reason = f.failure(cmp.Or(w.Timeout, w.submitter.timeout))
		if failure.Task != nil {
			failure.Details, failure.outcome = Diagnose(ctx, w.docker, failure.Name, *failure.Task, f.update, failure.Reason)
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
			after := w.aftermath(ctx)
			report.Next = after.nextStep(report)
			report.rollback = w.adviseRollback(after, report)
			return report
		}
	}
	return nil
}

// failure returns the result of a service that has failed, or that was still in progress when the timeout expired.
func (f *follower) failure(timeout time.Duration) (result api.ReleaseResult, reason string) {
	switch {
	case f.Result == health.RolledBack:
		return api.ReleaseRolledBack, f.Why
	case f.Result == health.Unplaceable:
		return api.ReleaseUnplaceable, f.Why
	case f.Done():
		return api.ReleaseFailed, f.Why
	case f.LacksNode():
		return api.ReleaseUnplaceable, "tasks without a node"
	}
	return api.ReleaseTimedOut, "not converged after " + timeout.String() + healthWait(cmp.Or(f.Blocked, f.Checking), time.Now())
}

// culprit returns the task that shows why a service has not converged, or nil.
func (w *waiter) culprit(ctx context.Context, f *follower) *swarm.Task {
	if f.Culprit != "" {
		// Fetch the task by ID, because after a rollback the observed tasks no longer include the tasks of
		// the failed revision.
		if found, _, err := w.docker.TaskInspectWithRaw(ctx, f.Culprit); err == nil {
			return &found
		}
	}
	return f.Failure
}

// defaultInterval is Docker Engine's default interval between two health checks.
const defaultInterval = 30 * time.Second

// healthWait returns a message suffix that explains why a running task is not ready: the task's error if it
// has one, or else that its health check has not passed.
func healthWait(t *swarm.Task, now time.Time) string {
	if t == nil {
		return ""
	}
	if t.Status.Err != "" {
		return ": " + t.Status.Err
	}
	first := defaultInterval
	if c := t.Spec.ContainerSpec; c != nil && c.Healthcheck != nil && c.Healthcheck.Interval != 0 {
		first = c.Healthcheck.Interval
	}
	if now.Sub(t.Status.Timestamp) < first {
		return fmt.Sprintf("; a task is running, but its first health check has not run yet: checks run every %s (healthcheck.interval)", first)
	}
	return "; a task is running, but has not passed a health check yet"
}
