package deploy

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// Of two overlapping deployments of a stack, the one that began later wins; see api.DeploymentHeader.

// Announce tells the leader that a deployment of a stack begins now, and returns the value for Options.Number. Deploy does
// this itself, so only a caller that builds the images before Deploy needs Announce. The result is 0 if the request
// has failed.
func (d Deployer) Announce(ctx context.Context, stack string) uint64 {
	number, _ := d.announce(ctx, stack, endpoint.Announcement{}) // Deploy tries again, and reports an error that lasts.
	return number
}

const announceTimeout = 15 * time.Second

func (d Deployer) announce(ctx context.Context, stack string, as endpoint.Announcement) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	answer, err := d.Cluster.AnnounceDeployment(ctx, stack, as)
	return answer.Number, err
}

// refusalTimeout keeps an unresponsive cluster from delaying an error message for long.
const refusalTimeout = 3 * time.Second

// RecordRefusal announces a deployment that has failed before it could begin, as for an invalid Compose file, and returns err.
// "stack deploy || stack rollback" would otherwise undo the previous release. stack is "" if its name is unknown.
func (d Deployer) RecordRefusal(ctx context.Context, stack string, from api.Origin, err error) error {
	if stack != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refusalTimeout)
		defer cancel()
		_, _ = d.announce(ctx, stack, endpoint.Announcement{From: from}) // The caller has a more important error.
	}
	return err
}

// takeNumber gets the deployment's number unless it has one, and sends the number with all further requests. Only launch must
// report the error, because it calls takeNumber again: the leader may be changing.
func (d *deployment) takeNumber(ctx context.Context) (err error) {
	if d.Number == 0 && !d.OneOff {
		isNoAttempt := d.isRollback || d.MayDeployNothing // The announcement of a rollback only takes a number.
		d.Number, err = d.announce(ctx, d.stack.Name, endpoint.Announcement{IsRollback: isNoAttempt, From: d.stack.Origin})
	}
	d.sendNumber()
	if errdefs.IsPermissionDenied(err) {
		return nil // A caller who may only create services gets no number.
	}
	return err
}

// sendNumber adds the deployment's number, if it has one, to all further requests.
func (d *deployment) sendNumber() {
	if d.Number != 0 && !d.OneOff {
		d.condition.deployment.Store(new(fmt.Sprintf("%s=%d", d.stack.Name, d.Number)))
	}
}

// heartbeatInterval must be well below the time after which deployments.Preparations forgets a client.
const heartbeatInterval = time.Second

// KeepAlive tells the leader that the deployment with a number from Announce or AwaitTurn is still being prepared, also while the
// client hashes files or asks a question. It does so until the deployment is submitted, or stop is called.
func (d Deployer) KeepAlive(ctx context.Context, stack string, number uint64) (stop func()) {
	if number == 0 {
		return func() {}
	}
	transport := &conditionalTransport{next: d.Cluster}
	transport.deployment.Store(new(fmt.Sprintf("%s=%d", stack, number)))
	cluster := client.New(placeholderURL, transport)
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	sending.Go(func() {
		for notify.Sleep(ctx, heartbeatInterval) {
			index, err := cluster.StackIndex(ctx, stack)
			if errdefs.IsConflict(err) || err == nil && index.Winner >= number {
				return
			}
		}
	})
	return func() {
		cancel()
		sending.Wait()
	}
}

// isDeploying reports whether a deployment of a stack is in progress.
func (d Deployer) isDeploying(ctx context.Context, stack string) bool {
	newest := d.newestDeployment(ctx, stack)
	return newest.ID != "" && !newest.HasEnded()
}

// Turn is the result of AwaitTurn.
type Turn struct {
	// Number is the value for Options.Number.
	Number uint64
	// HasWaited is set if another deployment was in progress, so that values read from the cluster earlier may be outdated.
	HasWaited bool
}

// AwaitTurn waits until the earlier deployments have ended, or have only services left that stack has, too. Deploy does this
// itself for a part of a project, so only a caller that first reads the running services needs AwaitTurn.
// Only OneOff, MayDeployNothing and Timeout of the options apply.
func (d Deployer) AwaitTurn(ctx context.Context, stack *compose.Stack, options Options) (Turn, error) {
	run, err := d.newDeployment(stack, Options{OneOff: options.OneOff, MayDeployNothing: options.MayDeployNothing, Timeout: options.Timeout})
	if err != nil {
		return Turn{}, err
	}
	_ = run.takeNumber(ctx)
	if err := run.awaitTurn(ctx); err != nil {
		return Turn{}, run.refuse(ctx, err)
	}
	return Turn{Number: run.Number, HasWaited: run.hasWaited}, nil
}

// awaitTurn waits for the earlier deployments of the stack. A part of a project cannot take their place if it would
// leave other services on mixed versions. Its requests keep the deployment's place among those that wait.
func (d *deployment) awaitTurn(ctx context.Context) error {
	stack := d.stack.Name
	deadline := deadlineAfter(d.Timeout)
	changes := d.cluster.Changes()
	var removed uint64
	for isFirst := true; ; isFirst = false {
		index, err := d.cluster.StackIndex(ctx, stack)
		if isFirst {
			removed = index.Removed
		}
		switch {
		case errdefs.IsPermissionDenied(err):
			return nil // A token for a preview environment has no rights before the preview exists.
		case isLeaderLost(err) && !isFirst && changes.Failed() < leaderTimeout:
		case err != nil:
			return err
		case index.Preparing || index.Deploying && !d.coversRunning(ctx):
		case d.OneOff && index.Removed != removed: // The command has no number of its own that the removal could supersede.
			return errdefs.ErrConflict.WithMessage("the command was not run, because stack " + stack + " was removed while it waited")
		case d.OneOff:
			d.Number = index.Winner
			return nil
		default:
			return nil
		}
		if isFirst {
			d.hasWaited = true
			d.emit(waitingNotice(stack))
		}
		if hasPassed(deadline) {
			text := fmt.Sprintf("nothing was changed, because another deployment of stack %s is still in progress after %s", stack, d.Timeout)
			return &events.RolloutError{Result: api.ReleaseTimedOut, Next: text}
		}
		due := deadline
		if index.Preparing { // The cluster state does not change if the other client dies.
			due = client.Earliest(due, time.Now().Add(heartbeatInterval))
		}
		if !changes.WaitUntil(ctx, due) {
			return ctx.Err()
		}
	}
}

// deadlineAfter returns the end of a timeout that begins now, or the zero time for a timeout of 0.
func deadlineAfter(timeout time.Duration) time.Time {
	if timeout <= 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// newestDeployment returns the zero value if a stack has no deployments, or after an error. The caller's next request reports
// an error that lasts.
func (d Deployer) newestDeployment(ctx context.Context, stack string) api.DeploymentStatus {
	if all, _ := d.Cluster.Deployments(ctx, stack); len(all) > 0 {
		return all[0]
	}
	return api.DeploymentStatus{}
}

func waitingNotice(stack string) events.Entry {
	return events.Notice(fmt.Sprintf("Waiting for the deployment of stack %s that is in progress; 'shoal stack cancel %[1]s' stops it", stack))
}

// coversRunning reports whether the submission may supersede the deployment in progress. After an error, it may not.
func (d *deployment) coversRunning(ctx context.Context) bool {
	if d.OneOff {
		return false
	}
	running := d.newestDeployment(ctx, d.stack.Name)
	if running.Phase != api.DeploymentRunning || running.GoesBack() {
		return false
	}
	update, err := d.Cluster.DeploymentEvents(ctx, running.ID, endpoint.DeploymentEventsParams{})
	i := slices.IndexFunc(update.Events, func(e api.DeploymentEvent) bool { return e.Progress != nil })
	if err != nil || i < 0 {
		return false
	}
	unfinished := update.Events[i].Progress.Unfinished
	return len(unfinished) > 0 && !slices.ContainsFunc(unfinished, func(name string) bool { return !d.stack.Has(name) })
}
