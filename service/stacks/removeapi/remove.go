// Package removeapi removes stacks, or some of their services, on the leader.
//
// A removal has no state of its own. Each request does what it can, and the client repeats it until nothing is left, so a
// removal outlasts a change of the leader and ends when its client leaves.
package removeapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// answerWithin is how long a request waits for a removal to make progress. It is no divisor of the usual grace periods,
// because a kill between two requests gets no advice.
const answerWithin = 8 * time.Second

// Feature returns the endpoint that removes stacks.
func Feature() feature.Feature {
	return feature.Feature{Endpoints: []feature.Handler{feature.SubmitFor(endpoint.RemoveStack, Remove)}}
}

// removal is one request to remove a stack.
type removal struct {
	endpoint.Removal
	c        *control.Control
	stack    string
	began    time.Time
	progress endpoint.RemovalProgress
}

// Remove continues the removal of a stack. It returns as soon as it has something new to report.
func Remove(ctx context.Context, c *control.Control, stack string, request endpoint.Removal) (endpoint.RemovalProgress, error) {
	r := &removal{Removal: request, c: c, stack: stack, began: c.Now()}
	r.progress.Number = request.Number
	err := r.run(ctx)
	return r.progress, err
}

func (r *removal) run(ctx context.Context) (err error) {
	if err := r.checkRights(); err != nil {
		if !r.isVisible() {
			r.progress.Phase = endpoint.RemovalDone // A stack that the caller cannot see does not exist for the caller.
			return nil
		}
		return fmt.Errorf("nothing was removed from stack %s: %w", r.stack, err)
	}
	if r.Number == 0 && len(r.Services) == 0 {
		if err := r.takeOver(ctx); err != nil {
			return err
		}
	}
	if r.progress.Number != 0 {
		if ctx, err = r.c.WithDeployment(ctx, control.Deployment{Stack: r.stack, Number: r.progress.Number}); err != nil {
			return err
		}
	}
	feed := r.c.Watch(api.KindTask, api.KindNode, api.KindDeployment)
	defer feed.Close()
	before, _, _ := feed.TakeView()
	for {
		if r.progress.Phase, err = r.step(ctx); err != nil {
			return err
		}
		after, changes, _ := feed.TakeView()
		r.progress.Advice = append(r.progress.Advice, adviceOnKills(before, after, changes, r.stack)...)
		before = after
		if r.progress.Phase != r.Phase || len(r.progress.Objects) > 0 || r.c.Now().Sub(r.began) >= answerWithin {
			return nil
		}
		if len(changes) > 0 {
			continue // The step may have read an earlier state.
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
		case <-time.After(time.Second): // The time that a task has to exit may be over.
		}
	}
}

// objects returns the objects that remain to be removed.
func (r *removal) objects(v *store.View) []api.StackObject {
	return slices.DeleteFunc(releaseapi.StackObjects(v, r.stack), func(o api.StackObject) bool {
		return len(r.Services) > 0 && (o.Kind != api.KindService || !slices.Contains(r.Services, o.Name))
	})
}

// isVisible reports whether the caller can see anything that the removal would remove.
func (r *removal) isVisible() bool {
	_, notFollowed := gitapi.Inspect(r.c, r.stack)
	seesHistory := r.c.Grant().May(access.Read, access.Services, r.stack) && releases.IsDown(r.c.View(), r.stack)
	return len(r.objects(r.c.Visible())) > 0 || notFollowed == nil || seesHistory && !r.KeepsReleases
}

// checkRights keeps a removal from ending halfway.
func (r *removal) checkRights() error {
	kinds := []access.Kind{access.Services}
	for _, o := range r.objects(r.c.View()) {
		kinds = append(kinds, access.Kind(o.Kind))
	}
	for _, kind := range slices.Compact(kinds) {
		if err := r.c.May(access.Remove, kind, "", r.stack); err != nil {
			return err
		}
	}
	if len(r.Services) > 0 {
		return r.c.MayOverrideProtection(r.stack, "remove service "+strings.Join(r.Services, ", "))
	}
	return r.c.MayOverrideProtection(r.stack, "remove the stack")
}

// takeOver ends the deployments of the stack. Deployments from git end first, or the next commit would recreate the stack.
func (r *removal) takeOver(ctx context.Context) error {
	if g, err := gitapi.Inspect(r.c, r.stack); err == nil {
		if err := gitapi.Unfollow(ctx, r.c, r.stack); err != nil {
			return err
		}
		r.progress.WasFollowed = true
		for _, b := range g.Branches {
			if b.Problem == "" {
				r.progress.BranchPreviews = append(r.progress.BranchPreviews, b.Stack)
			}
		}
	}
	number, err := releaseapi.BeginRemoval(ctx, r.c, r.stack)
	r.progress.Number = number
	return err
}

// step does what is possible without waiting.
func (r *removal) step(ctx context.Context) (endpoint.RemovalPhase, error) {
	if r.Phase == endpoint.RemovalStopping {
		return r.lastPhase(), nil
	}
	// Like a deployment of some services, their removal does not supersede a deployment, which would leave the others halfway.
	isRunning := func(d *api.StoredDeployment) bool { return !d.Status.HasEnded() }
	if len(r.Services) > 0 && slices.ContainsFunc(deployments.Of(r.c.View(), r.stack), isRunning) {
		return endpoint.RemovalQueued, nil
	}
	if r.Phase != endpoint.RemovalWaiting {
		// This comes before the services stop, so that the stack's last release has them as they ran.
		// A damaged history must not prevent a removal that deletes it anyway.
		if _, err := releaseapi.MarkDown(ctx, r.c, r.stack, r.Services); err != nil && r.KeepsReleases {
			return "", err
		}
		if err := r.c.Store.Update(ctx, r.recordMaintenance); err != nil {
			return "", err
		}
		if r.OnlyBegins {
			return endpoint.RemovalWaiting, nil
		}
	}
	var deadline time.Time
	if r.Within > 0 {
		deadline = r.began.Add(r.Within)
	}
	err := releaseapi.RemoveInOrder(ctx, r.c, r.stack, r.objects(r.c.View()), deadline, r.report)
	if errors.Is(err, releaseapi.ErrWaitsForDependents) {
		return endpoint.RemovalWaiting, nil
	}
	var undone interface{ Undone() }
	if errors.As(err, &undone) || errdefs.IsUnavailable(err) || errdefs.IsConflict(err) {
		return "", err // The leader has changed, or a later deployment has taken over the stack.
	}
	if len(r.Services) == 0 {
		if err := r.endStack(ctx); err != nil {
			return "", err
		}
	}
	if err != nil {
		return endpoint.RemovalFailed, nil
	}
	return r.lastPhase(), nil
}

// recordMaintenance lets maintenance mode outlast "down", and ends it with "stack rm".
func (r *removal) recordMaintenance(tx *store.Tx) error {
	if r.KeepsReleases || len(r.Services) > 0 {
		return releases.KeepMaintenance(tx, r.stack, r.Services)
	}
	return releases.ForgetMaintenance(tx, r.stack)
}

func (r *removal) report(o api.StackObject, err error) {
	removed := endpoint.RemovedObject{StackObject: o}
	if err != nil {
		removed.Problem = feature.PlainMessage(err.Error())
	}
	r.progress.Objects = append(r.progress.Objects, removed)
}

// endStack deletes the history of a stack that has no services, unless it stays with the stack's data.
func (r *removal) endStack(ctx context.Context) (err error) {
	if r.KeepsReleases {
		if isKept, err := releaseapi.MarkDown(ctx, r.c, r.stack, nil); isKept || err != nil {
			return err
		}
	}
	r.progress.WasDown = len(r.progress.Objects) == 0 && releases.IsDown(r.c.View(), r.stack)
	r.progress.WasPreview, err = releaseapi.Forget(ctx, r.c, r.stack)
	return err
}

func (r *removal) lastPhase() endpoint.RemovalPhase {
	if releaseapi.HasExitingTasks(r.c.View(), r.stack) {
		return endpoint.RemovalStopping
	}
	return endpoint.RemovalDone
}
