package releaseapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// quietFor is how long a stack must remain unchanged before its changes are recorded as a release. The
	// Docker CLI updates the services of a stack one at a time and does not signal when it has finished.
	quietFor = 10 * time.Second
	// retryAfter is the delay before a failed operation is retried.
	retryAfter = time.Minute
)

// Run records the stack releases that no client reports, and removes expired preview environments and
// obsolete releases. It runs while this manager is the leader.
func Run(ctx context.Context, c *control.Control) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return watchStacks(ctx, c) })
	g.Go(func() error {
		return c.Store.RunOnChange(ctx, func() time.Duration { return collectPreviews(ctx, c) }, api.KindStackPreview)
	})
	return g.Wait()
}

// watchStacks watches for changes to stacks, and updates the release history of a stack once the stack has
// stopped changing.
func watchStacks(ctx context.Context, c *control.Control) error {
	feed := c.Watch(api.KindRelease, api.KindStoredStack, api.KindDeployment, api.KindStackSources,
		api.KindService, api.KindNetwork, api.KindSecret, api.KindConfig, api.KindVolume)
	defer feed.Close()
	due := dueStacks{}
	var wake <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			dirty, all := feed.Take()
			due.note(c.View(), dirty, all, c.Now())
		case <-wake:
		}
		wake = nil
		if wait, waits := due.check(ctx, c); waits {
			wake = time.After(wait)
		}
	}
}

// dueStacks maps each stack name to the time at which the stack's release history is checked next.
type dueStacks map[string]time.Time

// note schedules a check of the release history for each stack that a changed object belongs to.
func (due dueStacks) note(v *store.View, dirty []store.Dirty, all bool, now time.Time) {
	later := now.Add(quietFor)
	if all {
		for stack := range v.Services.Keys(store.ByStack) {
			due[stack] = later
		}
		for _, stack := range slices.AppendSeq(releases.Stacks(v), v.Deployments.Keys(store.ByStack)) {
			due[stack] = later
		}
	}
	for _, d := range dirty {
		is, there := v.Get(d.Kind, d.ID)
		if stack := stackOf(d.Old); stack != "" && !there && !hasServices(v, stack) {
			// check immediately: a new stack with this name may be deployed soon and must not inherit the
			// release history
			due[stack] = now
		} else if !there {
			due[stack] = later
		} else if !sameTasks(d.Old, is) {
			due[stack], due[stackOf(is)] = later, later
		}
	}
	for _, stack := range stacksLosingData(v, dirty) {
		due[stack] = now
	}
	delete(due, "")
}

// sameTasks reports whether a change to a service affects only its number of replicas or its status. Such
// changes may go on indefinitely, so they must not postpone recording a release.
func sameTasks(was, is api.Object) bool {
	a, ok := was.(*api.Service)
	b, _ := is.(*api.Service)
	return ok && (stackOf(a) == "" && stackOf(b) == "" || a.Revision == b.Revision && specs.SameButScale(&a.Spec, &b.Spec))
}

func stackOf(o api.Object) string {
	switch o := o.(type) {
	case *api.StoredRelease:
		return o.Stack
	case *api.StoredStack:
		return o.Stack
	case *api.Service:
		return o.Spec.Labels[api.StackLabel]
	case *api.StoredDeployment:
		return o.Status.Stack
	case *api.StackSources:
		return o.Stack
	case *api.Network:
		return o.Spec.Labels[api.StackLabel]
	case *api.File:
		return o.Spec.Labels[api.StackLabel]
	}
	return ""
}

// check updates the release history of the stacks that are due for a check, and returns the time until the
// next stack is due.
func (due dueStacks) check(ctx context.Context, c *control.Control) (wait time.Duration, waits bool) {
	for stack, at := range due {
		if !at.After(c.Now()) {
			again, err := checkStack(ctx, c, stack)
			if err != nil && ctx.Err() == nil {
				c.Log.Warn("cannot record the release of a stack", zap.String("stack", stack), zap.Error(err))
			}
			if err != nil && !errors.Is(err, releases.ErrTooLarge) {
				again = retryAfter
			}
			if again == 0 {
				delete(due, stack)
				continue
			}
			due[stack] = c.Now().Add(again)
		}
		if until := due[stack].Sub(c.Now()); !waits || until < wait {
			wait, waits = until, true
		}
	}
	return wait, waits
}

// checkStack brings the release history of a stack up to date. It returns the delay until the next check, or
// 0 if no check is needed until the stack changes again.
func checkStack(ctx context.Context, c *control.Control, stack string) (again time.Duration, err error) {
	if validStack(stack) != nil {
		return 0, nil // the stack name comes from a label, which may contain any text
	}
	err = edit(c, stack, func(h history) error {
		switch {
		case deployments.InProgress(h.view, stack) != nil:
			return nil // The end of the deployment causes the next check.
		case !exists(h.view, stack) && !h.outlivesRemoval():
			return h.update(ctx, c, func(tx *store.Tx) error { return deleteAll(tx, h.all) })
		case updating(h.view, stack):
			again = quietFor
			return nil
		}
		// Scaling and automatic image updates do not create releases here, because such releases would push
		// deployments out of the limited history. These changes are recorded just before the next deployment.
		return h.catchUp(ctx, c, changed)
	})
	if last := historyOf(c.View(), stack).last(); again == 0 && last != nil && last.Result == api.ReleaseConverging && hasServices(c.View(), stack) {
		again = quietFor
	}
	if again == 0 && err == nil {
		again, err = collectDeployments(ctx, c, stack)
	}
	if again == 0 && err == nil {
		return collectRecord(ctx, c, stack)
	}
	return again, err
}

// collectDeployments deletes the deployments of a stack that no longer exists. If the last one has only just ended, its
// client may still ask for the result, and collectDeployments returns the time to wait.
func collectDeployments(ctx context.Context, c *control.Control, stack string) (wait time.Duration, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) (err error) {
		last := deployments.Last(&tx.View, stack)
		if last == nil || !last.Status.HasEnded() || exists(&tx.View, stack) {
			return nil
		}
		if wait = max(0, quietFor-c.Now().Sub(last.Status.EndedAt).Abs()); wait > 0 {
			return nil
		}
		for _, d := range deployments.Of(&tx.View, stack) {
			err = errors.Join(err, deployments.Delete(tx, d))
		}
		return err
	})
	return wait, err
}
