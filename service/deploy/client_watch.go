package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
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
			d.emit(eventOf(deployment.Stack, e))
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
		d.emit(Notice{Text: "Canceled the deployment of stack " + stack + " during its build or upload: no service was changed"})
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
		isRollingBack = isRollingBack || e.Type == api.EventNotice
		if isRollingBack {
			w.emitUnlessLogged(e)
		}
		return false
	})
	if api.ReasonOf(err).Code == api.ReasonCanceled {
		d.emit(Notice{Text: err.Error()})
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
	unwritten := slices.DeleteFunc(plan.Operations(), func(op Operation) bool { return op.service == nil })
	var timedOut *api.DeploymentError
	w := &watcher{deployment: d.deployment}
	err := w.watch(limited, func(e api.DeploymentEvent) (stop bool) {
		if e.Type == api.EventStopWaiting {
			timedOut = e.Error
			return true
		}
		if e.Type == api.EventUnchanged || e.Type == api.EventWriting && e.Kind == api.KindService {
			unwritten = slices.DeleteFunc(unwritten, func(op Operation) bool { return op.Name == e.Name })
		}
		w.emitUnlessLogged(e)
		return false
	})
	switch {
	case timedOut != nil:
		return d.errorOf(ctx, timedOut)
	case errors.Is(err, errStoppedWaiting) && ctx.Err() == nil:
		return &RolloutError{Result: api.ReleaseTimedOut, Next: "not finished after " + d.Timeout.String() + "\n" + howToFollow(d.stack.Name)}
	case errors.Is(err, errStoppedWaiting):
		d.emit(Detached{Stack: d.stack.Name})
		d.emit(Notice{Text: fmt.Sprintf("Follow the deployment with `shoal stack watch %s`, or revert it with `shoal stack cancel %[1]s`.", d.stack.Name)})
		if len(unwritten) == 0 {
			return nil
		}
	case api.ReasonOf(err).Code == api.ReasonSuperseded:
		return d.refuse(ctx, err) // A script that now rolls back must not undo the later deployment.
	}
	return err
}

func howToFollow(stack string) string {
	return fmt.Sprintf("the cluster continues the deployment: follow it with 'shoal stack watch %s', or revert it with 'shoal stack cancel %[1]s'", stack)
}

func (d *watcher) emitUnlessLogged(e api.DeploymentEvent) {
	event := eventOf(d.stack.Name, e)
	if _, isLogged := event.(Logged); !isLogged {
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
			return fmt.Errorf("%w\n%s", err, howToFollow(d.stack.Name))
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

// eventOf returns the event for an entry in the log of a stack's deployment.
func eventOf(stack string, e api.DeploymentEvent) Event {
	object := Object{Kind: e.Kind, Name: e.Name, ID: e.ID}
	switch {
	case e.Type == api.EventWarning:
		return Warning{Text: e.Text}
	case e.Type == api.EventOutput, e.Type == api.EventTasks, e.Type == api.EventStopWaiting:
		return Logged{Text: strings.TrimSuffix(e.Text, "\n")}
	case e.Type == api.EventWriting:
		return Writing{Operation: Operation{Verb: Verb(e.Verb), Object: object, text: e.Text}}
	case e.Type == api.EventUnchanged:
		return ServiceUnchanged{Name: e.Name, ID: e.ID}
	case e.Type == api.EventFileUpdated:
		return FileUpdated{Kind: e.Kind, Name: e.Name, Version: e.Version}
	case e.Type == api.EventRemovalFailed:
		return RemovalFailed{Object: object, Reason: e.Detail}
	case e.Type == api.EventWaiting && e.Dependency != nil:
		return Waiting{Service: e.Name, Dependency: e.Dependency.Service, Condition: compose.Condition(e.Dependency.Condition)}
	case e.Type == api.EventReleased && e.Release != nil:
		return Released{Stack: stack, Release: *e.Release}
	case e.Type == api.EventProgress && e.Progress != nil:
		frame := health.Frame{Overall: e.Progress.Services, Note: e.Progress.Note}
		for _, t := range e.Progress.Tasks {
			frame.Slots = append(frame.Slots, health.Slot{Label: t.Label, State: t.State, Step: t.Step, Err: t.Err})
		}
		return Progress{Frame: frame}
	}
	return Notice{Text: e.Text}
}
