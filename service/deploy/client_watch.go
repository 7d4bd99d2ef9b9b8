package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/compose"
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

// watcher reads the log of a deployment that the leader runs.
type watcher struct {
	*deployment
	// status is the last one that the leader has reported.
	status api.DeploymentStatus
	// after is the position of the last event to skip, if any.
	after string
}

// Watch reports the log of a deployment as events, from its start. It returns when the deployment has ended, with the
// same errors as Deploy.
func (d Deployer) Watch(ctx context.Context, deployment api.DeploymentStatus) error {
	run, err := d.newDeployment(&compose.Stack{Name: deployment.Stack}, Options{})
	if err != nil {
		return err
	}
	run.id = deployment.ID
	w := &watcher{deployment: run}
	return w.watch(ctx, func(e api.DeploymentEvent) (stop bool) {
		if e.Type != api.EventProgress && e.Type != api.EventStopWaiting {
			d.emit(events.FromLog(deployment.Stack, e))
		}
		return false
	})
}

// Cancel cancels the deployment of a stack that is in progress. Unless options.Detach is set, it then waits until the
// stack has returned to the previous release. It returns the deployment's status, which has no ID if the deployment
// was not submitted yet.
func (d Deployer) Cancel(ctx context.Context, stack string, options Options) (api.DeploymentStatus, error) {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, options)
	if err != nil {
		return api.DeploymentStatus{}, err
	}
	earlier := d.logSoFar(ctx, stack)
	status, err := d.Cluster.CancelDeployment(ctx, stack)
	if err == nil && status.HasEnded() {
		d.emit(events.Notice{Text: "Canceled the deployment of stack " + stack + " during its build or upload: no service was changed"})
		return status, nil
	}
	if err != nil || options.Detach {
		return status, err
	}
	run.id = status.ID
	w := &watcher{deployment: run}
	if n := len(earlier.Events); n > 0 && earlier.Status.ID == status.ID {
		w.after = strconv.FormatUint(earlier.Events[n-1].Position, 10)
	}
	isRollingBack := status.Phase == api.DeploymentRollingBack
	err = w.watch(ctx, func(e api.DeploymentEvent) (stop bool) {
		isRollingBack = isRollingBack || e.Type == api.EventNotice || e.Type == api.EventReverting
		if isRollingBack {
			w.emitUnlessLogged(e)
		}
		return false
	})
	if api.ReasonOf(err).Code == api.ReasonCanceled {
		d.emit(events.Notice{Text: err.Error()})
		return w.status, nil
	}
	return w.status, err
}

// logSoFar returns the log of a stack's newest deployment. It is empty after an error, which must not prevent a cancellation.
func (d Deployer) logSoFar(ctx context.Context, stack string) api.DeploymentUpdate {
	all, err := d.Cluster.Deployments(ctx, stack)
	if err != nil || len(all) == 0 {
		return api.DeploymentUpdate{}
	}
	update, err := d.Cluster.DeploymentEvents(ctx, all[0].ID, endpoint.DeploymentEventsParams{})
	if err != nil {
		return api.DeploymentUpdate{}
	}
	return update
}

// awaitSubmitted reports the events of the deployment that this client has submitted, and returns its result.
func (d *submission) awaitSubmitted(ctx context.Context, plan *Plan) error {
	limited, cancel := context.WithCancel(ctx)
	if d.Timeout > 0 && !d.Unattended {
		limited, cancel = context.WithTimeout(ctx, d.Timeout+reportWithin)
	}
	defer cancel()
	unwritten := slices.DeleteFunc(plan.Steps(), func(step api.PlannedStep) bool { return step.Spec == nil })
	var timedOut *api.DeploymentError
	w := &watcher{deployment: d.deployment}
	err := w.watch(limited, func(e api.DeploymentEvent) (stop bool) {
		if e.Type == api.EventStopWaiting {
			timedOut = e.Error
			return true
		}
		if e.Type == api.EventUnchanged || e.Type == api.EventWriting && e.Kind == api.KindService {
			unwritten = slices.DeleteFunc(unwritten, func(step api.PlannedStep) bool { return step.Name == e.Name })
		}
		w.emitUnlessLogged(e)
		return false
	})
	switch {
	case timedOut != nil:
		return d.errorOf(ctx, timedOut)
	case errors.Is(err, errStoppedWaiting) && ctx.Err() == nil:
		return &events.RolloutError{Result: api.ReleaseTimedOut, Next: "not finished after " + d.Timeout.String() + "\n" + events.HowToFollow(d.stack.Name)}
	case errors.Is(err, errStoppedWaiting):
		d.emit(Detached{Stack: d.stack.Name})
		d.emit(events.Notice{Text: fmt.Sprintf("Follow the deployment with `shoal stack watch %s`, or revert it with `shoal stack cancel %[1]s`.", d.stack.Name)})
		if len(unwritten) == 0 {
			return nil
		}
	case api.ReasonOf(err).Code == api.ReasonSuperseded:
		return d.refuse(ctx, err) // A script that now rolls back must not undo the later deployment.
	}
	return err
}

func (d *watcher) emitUnlessLogged(e api.DeploymentEvent) {
	event := events.FromLog(d.stack.Name, e)
	if _, isLogged := event.(events.Logged); !isLogged {
		d.emit(event)
	}
}

// watch passes each event of the deployment to handle, until that returns true or the deployment has ended.
func (d *watcher) watch(ctx context.Context, handle func(api.DeploymentEvent) (stop bool)) error {
	params := endpoint.DeploymentEventsParams{Wait: true, After: d.after}
	answered := time.Now()
	for {
		update, err := d.Cluster.DeploymentEvents(ctx, d.id, params)
		switch {
		case ctx.Err() != nil:
			return errStoppedWaiting
		case isLeaderLost(err) && time.Since(answered) < leaderTimeout:
			notify.Sleep(ctx, retryInterval)
			continue
		case errdefs.IsNotFound(err):
			return errdefs.ErrConflict.WithMessage("the deployment no longer exists: stack " + d.stack.Name + " was removed, or the cluster was restored")
		case err != nil:
			return fmt.Errorf("%w\n%s", err, events.HowToFollow(d.stack.Name))
		}
		answered, d.status = time.Now(), update.Status
		for _, e := range update.Events {
			params.After = strconv.FormatUint(e.Position, 10)
			if handle(e) {
				return nil
			}
		}
		if update.Status.HasEnded() {
			return d.errorOf(ctx, update.Error)
		}
	}
}

// isLeaderLost reports whether a request has failed because no leader could be reached.
func isLeaderLost(err error) bool { return unreachable(err) || errdefs.IsUnavailable(err) }

// errorOf returns the error for the stored failure of a deployment, or nil.
func (d *deployment) errorOf(ctx context.Context, stored *api.DeploymentError) error {
	return events.ErrorWithTasks(stored, func(id string) (swarm.Task, error) {
		task, _, err := d.docker.TaskInspectWithRaw(ctx, id)
		return task, err
	})
}

// unreachable reports whether an API request failed without getting any response from the daemon.
func unreachable(err error) bool {
	_, answered := errors.AsType[*client.Error](err)
	return err != nil && !answered
}
