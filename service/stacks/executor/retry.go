package executor

import (
	"context"
	"errors"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

var errChangedSinceFailure = errors.New("the service was changed after its failure")

// retryEarlyFailures gives another attempt to the services that have failed while their dependencies were starting.
func (w *waiter) retryEarlyFailures(ctx context.Context) error {
	for _, f := range w.TakeRetries() {
		change, err := w.retry(ctx, f)
		if errors.Is(err, errChangedSinceFailure) || errdefs.IsNotFound(err) || errdefs.IsPermissionDenied(err) {
			continue // The service keeps its failure.
		}
		if err != nil {
			return err
		}
		w.emit(events.Notice("Trying service " + f.Service.Spec.Name + " again, now that its dependencies are ready"))
		f.Restart(change)
		delete(w.stalls, f)
	}
	return nil
}

// retry starts the next attempt of a service, if its restart policy does not.
func (w *waiter) retry(ctx context.Context, f *decide.Follower) (health.Change, error) {
	change := health.Change{Changed: f.Changed(), FailedBefore: map[string]bool{}}
	tasks, err := observe.TasksOf(ctx, w.cluster, filters.NewArgs(filters.Arg("service", f.ID)))
	if err != nil {
		return change, err
	}
	for _, t := range tasks {
		change.FailedBefore[t.ID] = api.Terminal(t.Status.State)
	}
	err = observe.Retry(func() error {
		seen, err := observe.Service(ctx, w.cluster, f.ID)
		if err != nil {
			return err
		}
		next, update := seen.Service, seen.Update()
		change.Before = next.UpdateStatus
		switch {
		case seen.Rollouts.Current().ID != f.LastRollout || f.Update.Rollback() != update.Rollback():
			return errChangedSinceFailure
		case f.Changed() && update.Rollback() && next.PreviousSpec != nil:
			next.Spec = *next.PreviousSpec // This is the spec of the deployment.
		case update.Paused() || health.JobFailed(seen): // An update without changes resumes the update, or starts a new run.
		case !api.Job(next.Spec.Mode) && health.NeedsRestart(seen) != "":
			next.Spec.TaskTemplate.ForceUpdate++
		default:
			return nil
		}
		change.Changed = true
		change.Rollout, _, err = w.writeService(ctx, next, w.operations[next.Spec.Name].Auth)
		return err
	})
	return change, err
}
