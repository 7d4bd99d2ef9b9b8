package releaseapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/releases"
)

// Record notes that a deployment of a stack begins, or how it has ended. At the end, the stack as it is becomes a
// release, which Record returns; its number is 0 if nothing has changed.
func Record(ctx context.Context, c *control.Control, stack string, d api.Deployment) (made api.Release, err error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return made, err
	}
	if err := errors.Join(validStack(stack), validDeployment(d)); err != nil {
		return made, err
	}
	r := api.Release{
		ID: d.ID, Time: c.Now().UTC(), Who: shorten(c.CallerName()), Source: shorten(d.Source), RollbackTo: d.RollbackTo,
		Result: d.Result, Problem: shorten(d.Problem),
	}
	if d.Result == api.ReleaseDeploying {
		return made, begin(ctx, c, stack, r)
	}
	if d.Result == api.ReleaseRefused {
		return made, refused(ctx, c, stack, r)
	}
	err = edit(c, stack, func(h history) (err error) {
		made, err = h.end(ctx, c, r, d.After)
		return err
	})
	return made, err
}

func validStack(stack string) error {
	if stack == "" || len(stack) > control.MaxNameLen {
		return control.Invalid("stack %q: its name must have 1 to %d characters", shorten(stack), control.MaxNameLen)
	}
	return nil
}

func validDeployment(d api.Deployment) error {
	switch {
	case d.ID == "" || len(d.ID) > control.MaxNameLen:
		return control.Invalid("ID %q of the deployment: must have 1 to %d characters", shorten(d.ID), control.MaxNameLen)
	case !control.OneOf(d.Result, api.ReleaseDeploying, api.ReleaseSucceeded, api.ReleaseFailed, api.ReleaseRolledBack,
		api.ReleaseUnplaceable, api.ReleaseTimedOut, api.ReleaseUnfinished, api.ReleaseConverging, api.ReleaseRefused):
		return control.Invalid("result %q of the deployment: this version of shoal knows no such result", shorten(string(d.Result)))
	}
	return nil
}

// begin records what has happened since the last release, so that a rollback can return to it, and opens the next.
func begin(ctx context.Context, c *control.Control, stack string, r api.Release) error {
	if err := catchUp(ctx, c, stack, scaled|followed|changed); err != nil {
		return err
	}
	return edit(c, stack, func(h history) error {
		r.Number = h.next()
		return h.write(ctx, c, r, nil)
	})
}

// refused notes a deployment that has failed before it began, so that the next rollback changes nothing. One that is
// under way is left alone.
func refused(ctx context.Context, c *control.Control, stack string, r api.Release) error {
	ifIdle := func(change func(history) error) error {
		return edit(c, stack, func(h history) error {
			if h.open != nil {
				return nil
			}
			return change(h)
		})
	}
	if err := ifIdle(func(h history) error { return h.catchUp(ctx, c, scaled|followed|changed) }); err != nil {
		return err
	}
	return ifIdle(func(h history) error { return h.endUnchanged(ctx, c, r) })
}

// end makes the stack as it is the release of a deployment. after has the dependencies that have changed.
func (h history) end(ctx context.Context, c *control.Control, r api.Release, after map[string][]api.Dependency) (api.Release, error) {
	if h.open != nil {
		if h.open.ID != r.ID {
			return api.Release{}, nil // a later deployment is under way, and will have these changes, too
		}
		r.Time = h.open.Time
	}
	was, is, err := h.states()
	if err != nil {
		return api.Release{}, err
	}
	changes := slices.Concat(compare(h.stack, was, is), takenBack(h.view, h.stack, r.Time))
	if len(changes) > 0 || r.Result == api.ReleaseSucceeded { // one that was refused has not changed the order either
		for i := range is.Services {
			if list, ok := after[is.Services[i].Name]; ok {
				is.Services[i].After = list
			}
		}
		changes = slices.Concat(compare(h.stack, was, is), takenBack(h.view, h.stack, r.Time))
	}
	if len(changes) == 0 || len(is.Services) == 0 {
		return api.Release{}, h.endUnchanged(ctx, c, r)
	}
	r.Number, r.Changes = h.next(), describe(changes)
	if err := h.write(ctx, c, r, is); err != nil {
		// The release must not look as if it were still being deployed.
		return api.Release{}, errors.Join(err, h.endUnchanged(ctx, c, api.Release{Result: api.ReleaseUnfinished}))
	}
	return r, nil
}

// endUnchanged ends a deployment without a release. The last one keeps what defaultTarget needs of its result.
func (h history) endUnchanged(ctx context.Context, c *control.Control, r api.Release) error {
	return h.update(ctx, c, func(tx *store.Tx) (err error) {
		if last := h.last(); last != nil && r.Result != api.ReleaseUnfinished {
			next := *last
			if last.Result == api.ReleaseUnfinished && r.Result == api.ReleaseSucceeded && r.Source != "" && r.Source == last.Source {
				next.Result, next.Problem = r.Result, "" // as by a new leader, which finishes a commit
			}
			next.Confirmed = last.Confirmed || r.Result == api.ReleaseSucceeded && !next.Worked()
			next.RefusedSince = r.RollbackTo == 0 && !control.OneOf(r.Result, api.ReleaseSucceeded, api.ReleaseConverging)
			if next.Result != last.Result || next.Confirmed != last.Confirmed || next.RefusedSince != last.RefusedSince {
				err = next.Put(tx)
			}
		}
		return errors.Join(err, deleteAll(tx, h.all[len(h.ended):]))
	})
}

// takenBack returns the changes of services that the cluster has rolled back since a time.
func takenBack(v *store.View, stack string, since time.Time) (out []change) {
	for s := range v.Services.By(store.ByStack, stack) {
		if !rolledBack(s, since) || s.Previous == nil {
			continue
		}
		r := stateReader{view: v, stack: stack, seen: map[string]bool{}}
		is, tried := r.service(s, s.Spec, s.Revision), r.service(s, *s.Previous, s.PreviousRevision)
		if kinds, words := compareService(&is, &tried); kinds != 0 {
			name := strings.TrimPrefix(s.Spec.Name, stack+"_")
			out = append(out, change{s.Spec.Name, kinds, name + " (rolled back): " + strings.Join(words, ", ")})
		}
	}
	slices.SortFunc(out, func(a, b change) int { return strings.Compare(a.service, b.service) })
	return out
}

// rolledBack reports whether the cluster has begun to return a service to its previous spec since a time.
func rolledBack(s *api.Service, since time.Time) bool {
	u := s.UpdateStatus
	return u != nil && u.StartedAt != nil && !u.StartedAt.Before(since) && service.UpdateFailed(u) &&
		control.OneOf(u.State, swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, swarm.UpdateStateRollbackCompleted)
}

// Forget removes the releases of a stack whose services were removed. If it is a preview, the leader removes the rest
// of it, and Forget returns true.
func Forget(ctx context.Context, c *control.Control, stack string) (preview bool, err error) {
	if err := c.May(access.Remove, access.Services, "", stack); err != nil {
		return false, err
	}
	if preview, err = endPreview(ctx, c, stack); err != nil || hasServices(c.View(), stack) {
		return preview, err
	}
	return preview, forget(ctx, c, stack)
}

func forget(ctx context.Context, c *control.Control, stack string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error { return deleteAll(tx, releases.Of(&tx.View, stack)) })
}
