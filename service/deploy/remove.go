package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// ErrNothingFound is the error of Remove for a stack that does not exist.
var ErrNothingFound = errors.New("nothing found in stack")

// ErrNotAllRemoved is the error of Remove if some objects remain. RemovalFailed events have the reasons.
var ErrNotAllRemoved = errors.New("failed to remove some resources from stack")

// Removal says what Remove removes. The zero value is that of "stack rm".
type Removal struct {
	// Services limits the removal to the services with these full names.
	Services []string
	// KeepsReleases lets a stack that has data keep its releases, with their images and restore points.
	KeepsReleases bool
	// AwaitsTasks makes Remove wait until the last tasks have exited.
	AwaitsTasks bool
	// Before is optional. It is called when the leader has accepted the removal, and has not removed anything yet.
	Before func() error
}

// Remove removes a stack's services, secrets, configs, networks and release history, and stops deploying it from git.
// Volumes stay, unless the stack is a preview environment.
func (d Deployer) Remove(ctx context.Context, stack string, what Removal) error {
	request := endpoint.Removal{Services: what.Services, KeepsReleases: what.KeepsReleases, OnlyBegins: what.Before != nil}
	isFound := len(what.Services) > 0
	advised := map[string]bool{}
	for {
		progress, err := d.continueRemoval(ctx, stack, request)
		if err != nil {
			return err
		}
		d.showRemoval(stack, request, progress)
		for _, advice := range progress.Advice {
			if !advised[advice] {
				advised[advice] = true
				d.warn(advice)
			}
		}
		isFound = isFound || len(progress.Objects) > 0 || progress.WasFollowed || progress.WasPreview || progress.WasDown
		request.Number, request.Phase = progress.Number, progress.Phase
		hasEnded := progress.Phase == endpoint.RemovalDone || progress.Phase == endpoint.RemovalStopping && !what.AwaitsTasks
		switch {
		case progress.Phase == endpoint.RemovalFailed:
			return fmt.Errorf("%w: %s", ErrNotAllRemoved, stack)
		case hasEnded && !isFound:
			return api.WithReason(fmt.Errorf("%w: %s", ErrNothingFound, stack), api.NotFound(api.KindStack, stack))
		case hasEnded:
			return nil
		case progress.Phase == endpoint.RemovalWaiting && request.OnlyBegins:
			request.OnlyBegins = false
			if err := what.Before(); err != nil {
				return err
			}
		}
	}
}

const (
	// pollInterval is short enough for a fluid display, and long enough not to load the managers.
	pollInterval = 100 * time.Millisecond
	// unreachableTimeout is how long the daemon may be unreachable, for example while it restarts.
	unreachableTimeout = 15 * time.Second
)

// continueRemoval sends one request. Once the removal has begun, it repeats the request while there is no leader.
func (d Deployer) continueRemoval(ctx context.Context, stack string, request endpoint.Removal) (endpoint.RemovalProgress, error) {
	var lostAt time.Time
	for {
		if deadline, ok := ctx.Deadline(); ok {
			request.Within = time.Until(deadline)
		}
		progress, err := d.Cluster.RemoveStack(ctx, stack, request)
		if request.Phase == "" || !isLeaderLost(err) {
			return progress, err
		}
		if lostAt.IsZero() {
			lostAt = time.Now()
		}
		if time.Since(lostAt) < unreachableTimeout && notify.Sleep(ctx, pollInterval) {
			continue
		}
		if request.Phase == endpoint.RemovalWaiting {
			err = fmt.Errorf(`%w: some services still run in stack %s: repeat the command, or start the others with "up"`, err, stack)
		}
		return progress, err
	}
}

func (d Deployer) showRemoval(stack string, request endpoint.Removal, progress endpoint.RemovalProgress) {
	if progress.Phase == endpoint.RemovalQueued && request.Phase != endpoint.RemovalQueued {
		d.emit(waitingNotice(stack))
	}
	for _, preview := range progress.BranchPreviews {
		d.warn(fmt.Sprintf(`the preview %s of a branch stays until it expires: to remove it now, run "shoal stack rm %[1]s"`, preview))
	}
	for _, o := range progress.Objects {
		d.emit(events.Writing(planner.VerbRemove, o.StackObject))
		if o.Problem != "" {
			d.emit(events.RemovalFailed(o.StackObject, o.Problem))
		}
	}
	if progress.WasPreview {
		d.emit(events.Notice("Removing preview " + stack + " with its volumes"))
	}
	if progress.WasDown {
		d.emit(events.Notice("Removing the releases and restore points of stack " + stack))
	}
}
