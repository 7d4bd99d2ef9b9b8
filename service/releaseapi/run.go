package releaseapi

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/releases"
	"shoal/service/specs"
)

const (
	// quietFor is how long a stack must stay as it is until its changes are a release. Docker's client changes its
	// services one by one, and does not say when it is done.
	quietFor = 10 * time.Second
	// abandonedAfter is how long a deployment may be open until its client counts as lost.
	abandonedAfter = time.Hour
	// retryAfter is the wait after a failure.
	retryAfter = time.Minute
)

// Run records the releases that no client reports, and removes what has had its time. It runs while this manager leads.
func Run(ctx context.Context, c *control.Control) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return followStacks(ctx, c) })
	g.Go(func() error {
		return c.Store.RunOnChange(ctx, func() time.Duration { return collectPreviews(ctx, c) }, api.KindStackPreview)
	})
	return g.Wait()
}

// followStacks checks each stack when it has been quiet after a change.
func followStacks(ctx context.Context, c *control.Control) error {
	feed := c.Watch(api.KindService, api.KindNetwork, api.KindSecret, api.KindConfig)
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

// dueStacks has the times at which stacks are to be checked.
type dueStacks map[string]time.Time

// note adds the stacks of changed objects.
func (due dueStacks) note(v *store.View, dirty []store.Dirty, all bool, now time.Time) {
	later := now.Add(quietFor)
	if all {
		for stack := range v.Services.Keys(store.ByStack) {
			due[stack] = later
		}
		for _, stack := range releases.Stacks(v) {
			due[stack] = later
		}
	}
	for _, d := range dirty {
		var is api.Object
		var there bool
		switch d.Kind {
		case api.KindService:
			is, there = v.Services.Get(d.ID)
		case api.KindNetwork:
			is, there = v.Networks.Get(d.ID)
		default:
			is, there = v.Files(d.Kind).Get(d.ID)
		}
		if stack := stackOf(d.Old); stack != "" && !there && !hasServices(v, stack) {
			due[stack] = now // it may be deployed anew in a moment, and must not inherit the history
		} else if !there {
			due[stack] = later
		} else if !sameTasks(d.Old, is) {
			due[stack], due[stackOf(is)] = later, later
		}
	}
	delete(due, "")
}

// sameTasks reports whether a service has only been scaled, or its status has changed. That may never cease.
func sameTasks(was, is api.Object) bool {
	a, ok := was.(*api.Service)
	b, _ := is.(*api.Service)
	return ok && (stackOf(a) == "" && stackOf(b) == "" || a.Revision == b.Revision && specs.SameButScale(&a.Spec, &b.Spec))
}

func stackOf(o api.Object) string {
	switch o := o.(type) {
	case *api.Service:
		return o.Spec.Labels[api.StackLabel]
	case *api.Network:
		return o.Spec.Labels[api.StackLabel]
	case *api.File:
		if o.IsRelease() {
			return releases.StackOf(o)
		}
		return o.Spec.Labels[api.StackLabel]
	}
	return ""
}

// check checks the stacks that are due, and returns the time until the next one is.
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

// checkStack brings the history of a stack up to date, and returns when to check again; 0 is after its next change.
func checkStack(ctx context.Context, c *control.Control, stack string) (again time.Duration, err error) {
	if validStack(stack) != nil {
		return 0, nil // a label may have any text
	}
	err = edit(c, stack, func(h history) error {
		switch {
		case h.open != nil && c.Now().Sub(h.open.Time) < abandonedAfter:
			again = abandonedAfter - c.Now().Sub(h.open.Time)
			return nil
		case !exists(h.view, stack):
			return h.update(ctx, c, func(tx *store.Tx) error { return deleteAll(tx, h.all) })
		case updating(h.view, stack):
			again = quietFor
			return nil
		}
		// Scaling and following alone would crowd out the deployments. They are recorded before the next one.
		return h.catchUp(ctx, c, changed)
	})
	if last := historyOf(c.View(), stack).last(); again == 0 && last != nil && last.Result == api.ReleaseConverging && hasServices(c.View(), stack) {
		again = quietFor
	}
	return again, err
}
