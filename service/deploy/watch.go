package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

const (
	// leaderTimeout is how long a client that watches a deployment waits for a leader, for example during an election.
	leaderTimeout = time.Minute
	retryInterval = 250 * time.Millisecond
	// reportWithin is how long after Options.Timeout a client still waits for the leader's report on the services.
	reportWithin = 15 * time.Second
)

// errStoppedWaiting is the error of a call whose context has ended while the cluster continues the deployment.
var errStoppedWaiting = errors.New("interrupted: the result of the deployment is not known yet")

// Watch reports the log of a deployment as events, from its start. It returns when the deployment has ended, with the
// same errors as Deploy.
func (d Deployer) Watch(ctx context.Context, deployment api.DeploymentStatus) error {
	return d.watch(ctx, deployment.Stack, deployment.ID, func(e events.Entry) (stop bool) {
		if e.Type != api.EventProgress {
			d.emit(e)
		}
		return false
	})
}

// Cancel cancels the deployment of a stack that is in progress. Unless options.Detach is set, it then reports the revert,
// and waits until the stack has returned to the previous release.
func (d Deployer) Cancel(ctx context.Context, stack string, options Options) error {
	status, err := d.Cluster.CancelDeployment(ctx, stack)
	switch {
	case err != nil:
		return err
	case status.HasEnded():
		d.emit(events.Notice("Canceled the deployment of stack " + stack + " during its build or upload: no service was changed"))
		return nil
	case options.Detach:
		d.emit(events.Notice("Canceling deployment " + status.ID + " of stack " + stack))
		return nil
	}
	isReverting := false
	err = d.watch(ctx, stack, status.ID, func(e events.Entry) (stop bool) {
		isReverting = isReverting || e.Type == api.EventReverting
		if isReverting && !e.IsOnlyForLog() {
			d.emit(e)
		}
		return false
	})
	if api.ReasonOf(err).Code == api.ReasonCanceled {
		d.emit(events.Notice(err.Error()))
		return nil
	}
	return err
}

// awaitSubmitted reports the events of the deployment that this client has submitted, and returns its result.
func (d *deployment) awaitSubmitted(ctx context.Context, plan *Plan) error {
	limited, cancel := context.WithCancel(ctx)
	if d.Timeout > 0 && !d.Unattended {
		limited, cancel = context.WithTimeout(ctx, d.Timeout+reportWithin)
	}
	defer cancel()
	unwritten := slices.DeleteFunc(slices.Clone(plan.Steps), func(step api.PlannedStep) bool { return step.Spec == nil })
	var timedOut *api.DeploymentError
	err := d.watch(limited, d.stack.Name, d.id, func(e events.Entry) (stop bool) {
		if e.Type == api.EventStopWaiting {
			timedOut = e.Error
			return true
		}
		if e.Type == api.EventUnchanged || e.Type == api.EventWriting && e.Kind == api.KindService {
			unwritten = slices.DeleteFunc(unwritten, func(step api.PlannedStep) bool { return step.Name == e.Name })
		}
		if !e.IsOnlyForLog() {
			d.emit(e)
		}
		return false
	})
	switch {
	case timedOut != nil:
		return events.ErrorOf(timedOut)
	case errors.Is(err, errStoppedWaiting) && ctx.Err() == nil:
		return &events.RolloutError{Result: api.ReleaseTimedOut, Next: "not finished after " + d.Timeout.String() + "\n" + events.HowToFollow(d.stack.Name)}
	case errors.Is(err, errStoppedWaiting):
		d.emit(Detached{Stack: d.stack.Name})
		d.emit(events.Notice(fmt.Sprintf("Follow the deployment with `shoal stack watch %s`, or revert it with `shoal stack cancel %[1]s`.", d.stack.Name)))
		if len(unwritten) == 0 {
			return nil
		}
	case api.ReasonOf(err).Code == api.ReasonSuperseded:
		return d.refuse(ctx, err) // A script that now rolls back must not undo the later deployment.
	}
	return err
}

// watch passes each event of a deployment to handle, until that returns true or the deployment has ended.
func (d Deployer) watch(ctx context.Context, stack, id string, handle func(events.Entry) (stop bool)) error {
	params := endpoint.DeploymentEventsParams{Wait: true}
	answered := time.Now()
	for {
		update, err := d.Cluster.DeploymentEvents(ctx, id, params)
		switch {
		case ctx.Err() != nil:
			return errStoppedWaiting
		case isLeaderLost(err) && time.Since(answered) < leaderTimeout:
			notify.Sleep(ctx, retryInterval)
			continue
		case errdefs.IsNotFound(err):
			return errdefs.ErrConflict.WithMessage("the deployment no longer exists: stack " + stack + " was removed, or the cluster was restored")
		case err != nil:
			return fmt.Errorf("%w\n%s", err, events.HowToFollow(stack))
		}
		answered = time.Now()
		for _, e := range update.Events {
			params.After = strconv.FormatUint(e.Position, 10)
			if handle(events.Entry(e)) {
				return nil
			}
		}
		if update.Status.HasEnded() {
			return events.ErrorOf(update.Error)
		}
	}
}

// isLeaderLost reports whether a request has failed because no leader could be reached.
func isLeaderLost(err error) bool { return unreachable(err) || errdefs.IsUnavailable(err) }

// unreachable reports whether an API request failed without getting any response from the daemon.
func unreachable(err error) bool {
	_, answered := errors.AsType[*client.Error](err)
	return err != nil && !answered
}
