package releaseapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file records the deployments that the leader runs. A release is open from Begin to End, so that its steps are not
// taken for changes by hand. The history is the leader's own, so these functions check no rights.

// Begin records what has changed since the last release, so that a rollback can return to the state before a deployment.
// It then opens the deployment's release. Each run of the deployment calls it.
func Begin(ctx context.Context, c *control.Control, d *api.StoredDeployment) error {
	stack := d.Status.Stack
	if belongsTo(releases.Open(c.View(), stack), d) {
		return nil
	}
	if err := reviewDown(ctx, c, stack); err != nil {
		return err
	}
	if err := edit(c, stack, func(h history) error { return h.catchUp(ctx, c, anyChange) }); err != nil && !isUnrecordable(err) {
		return err
	}
	return edit(c, stack, func(h history) error {
		if h.madeBy(d) != nil {
			return nil // The deployment runs again, because its tasks have crashed after its success.
		}
		r := api.Release{ID: d.Status.ID, Source: shorten(d.Status.Source), Checkout: d.Status.Checkout, RollbackTo: d.Status.RollbackTo}
		return h.update(ctx, c, func(tx *store.Tx) error { return errors.Join(clearIfGone(tx, stack), open(tx, d, r, c.Now())) })
	})
}

// belongsTo reports whether a release, which may be nil, is that of a deployment or of its revert.
func belongsTo(r *api.StoredRelease, d *api.StoredDeployment) bool {
	return r != nil && cmp.Or(r.Reverts, r.Release.ID) == d.Status.ID
}

// madeBy returns the release that a deployment has ended, or nil.
func (h history) madeBy(d *api.StoredDeployment) *api.StoredRelease {
	if i := lastIndex(h.ended, func(r *api.StoredRelease) bool { return r.Release.ID == d.Status.ID }); i >= 0 {
		return h.ended[i]
	}
	return nil
}

// isUnrecordable reports whether an error keeps a stack from having a release. That must not keep it from being deployed.
func isUnrecordable(err error) bool {
	return errors.Is(err, releases.ErrTooLarge) || errors.Is(err, releases.ErrUnreadable)
}

// open stores the release of a deployment, or of its revert, as in progress.
func open(tx *store.Tx, d *api.StoredDeployment, r api.Release, now time.Time) error {
	r.Number, r.Time, r.Result = historyOf(&tx.View, d.Status.Stack).next(), now.UTC(), api.ReleaseDeploying
	r.Type, r.Who = api.ReleaseOfFiles, shorten(d.Status.Who)
	if d.CanceledBy != nil && r.Reverts != "" {
		r.Who = shorten(control.NameOf(control.CallerOf(*d.CanceledBy)))
	}
	switch {
	case d.Status.Source == api.SourceOneOff && (r.Reverts == "" || d.Crash == nil):
		r.Type, r.Source = api.ReleaseOfOneOff, api.SourceOneOff
	case d.Status.Backup != "":
		r.Type = api.ReleaseOfRestore
	case len(d.Images) > 0:
		r.Type, r.Outside = api.ReleaseOfImages, true // An automatic image update does not deploy the stack's files.
	case r.RollbackTo != 0 && r.Reverts == "":
		r.Type = api.ReleaseOfRollback
	}
	return releases.Put(tx, &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: d.Status.Stack, Release: r})
}

// Recorded is what the end of a deployment has added to the history.
type Recorded struct {
	// Release has the number 0 if the stack has not changed, or if Problem says why it cannot be recorded.
	Release api.Release
	Problem error
}

// End saves the state of a stack as the release that a deployment has open, and opens its revert if one follows. also
// stores the deployment in the same transaction, so that its result and the stack's standing always agree.
func End(ctx context.Context, c *control.Control, d *api.StoredDeployment, e api.ReleaseEnding, also func(*store.Tx, Recorded) error) error {
	finish := func(tx *store.Tx, made Recorded) error {
		if err := also(tx, made); err != nil || e.RevertTo == 0 {
			return err
		}
		return open(tx, d, api.Release{ID: d.Status.ID + api.RevertSuffix, Reverts: d.Status.ID, RollbackTo: e.RevertTo}, c.Now())
	}
	return edit(c, d.Status.Stack, func(h history) error {
		switch {
		case !belongsTo(h.open, d):
			return h.update(ctx, c, func(tx *store.Tx) error {
				made, err := failLater(tx, h.madeBy(d), e)
				return errors.Join(err, finish(tx, Recorded{Release: made}))
			})
		case h.open.Reverts != "" && e.RevertTo != 0:
			return nil // An earlier run has begun the revert.
		}
		return h.end(ctx, c, e, d.Number, finish)
	})
}

// failLater gives a release that has succeeded the result of its deployment's last run. r may be nil.
func failLater(tx *store.Tx, r *api.StoredRelease, e api.ReleaseEnding) (api.Release, error) {
	switch {
	case r == nil:
		return api.Release{}, nil
	case r.Result != api.ReleaseSucceeded || e.Result == api.ReleaseSucceeded:
		return r.Release, nil
	}
	r = new(*r)
	r.Result, r.Problem, r.Confirmed = e.Result, shorten(e.Problem), false
	return r.Release, releases.Put(tx, r)
}

// ifIdle is like edit, but does nothing while a deployment of the stack is in progress.
func ifIdle(c *control.Control, stack string, change func(history) error) error {
	return edit(c, stack, func(h history) error {
		if h.open != nil {
			return nil
		}
		return change(h)
	})
}

// end ends the open release. number is that of its deployment in the stack's order.
func (h history) end(ctx context.Context, c *control.Control, e api.ReleaseEnding, number uint64, also func(*store.Tx, Recorded) error) error {
	r := h.open.Release
	r.Result, r.Problem = e.Result, shorten(e.Problem)
	is, err := h.complete(&r, e.After)
	if is != nil {
		err = h.write(ctx, c, r, is, func(tx *store.Tx) error {
			return errors.Join(h.noteAttempt(tx, r, number, false), also(tx, Recorded{Release: r}))
		})
		if !isUnrecordable(err) {
			return err
		}
	}
	if err != nil {
		r.Result = api.ReleaseUnfinished
	}
	return h.update(ctx, c, func(tx *store.Tx) error {
		return errors.Join(h.endUnchanged(tx, r, number), also(tx, Recorded{Problem: err}))
	})
}

// complete adds to a release what its deployment has changed, and returns the state of the stack. The state is nil if there
// is nothing to save. after holds the dependencies of the deployed services.
func (h history) complete(r *api.Release, after map[string][]api.Dependency) (*releases.State, error) {
	was, is, err := h.states()
	if err != nil {
		return nil, err
	}
	undone := rolledBackChanges(h.view, h.stack, *r, nil)
	// A refused deployment has not changed the dependencies either.
	if len(undone) > 0 || r.Result == api.ReleaseSucceeded || len(compare(h.stack, was, is)) > 0 {
		for i := range is.Services {
			if list, ok := after[is.Services[i].Name]; ok {
				is.Services[i].After = list
			}
		}
	}
	data := dataChanges(h.view, h.stack, r.ID)
	changes := slices.Concat(data, compare(h.stack, was, is), undone)
	if len(changes) == 0 && r.Result == api.ReleaseSucceeded && r.Type != api.ReleaseOfOneOff {
		changes = h.changesOfOneOffs(is, after)
	}
	if len(changes) == 0 || len(is.Services) == 0 {
		return nil, nil
	}
	r.WithData, r.Changes = len(data) > 0, describe(changes)
	r.SameAs = h.sameAs(*r, is)
	return is, nil
}

// dataChanges describes the data that a deployment has given a stack from a restore point or a backup, if it has.
func dataChanges(v *store.View, stack, deployment string) []change {
	text := "data of a backup"
	for p := range v.RestorePoints.By(store.ByStack, stack) {
		switch {
		case p.ReadBy != deployment:
		case p.Release == 0:
			text = "data of the original stack"
		default:
			text = fmt.Sprintf("data of release %d", p.Release)
		}
	}
	for vol := range v.Volumes.All() {
		if vol.RestoredBy == deployment && deployment != "" {
			return []change{{"", changed, text}}
		}
	}
	return nil
}

// sameAs returns api.Release.SameAs for a release with a state.
func (h history) sameAs(r api.Release, is *releases.State) uint64 {
	earlier := h.ended[:lastIndex(h.ended, func(other *api.StoredRelease) bool { return other.Number < r.Number })+1]
	if !r.HasFailed() || len(earlier) == 0 {
		return 0
	}
	was, err := releases.StateOf(h.view, earlier[len(earlier)-1])
	if err != nil {
		return releases.SameAs(earlier, r, false)
	}
	if r.Result == api.ReleaseRolledBack { // Like a revert, the cluster leaves completed jobs as they are.
		was, is = withoutJobs(was), withoutJobs(is)
	}
	return releases.SameAs(earlier, r, serviceChanges(h.stack, was, is)&^(reordered|adopted) == 0)
}

// endUnchanged drops the open release. The result of its deployment then says something about the last release.
func (h history) endUnchanged(tx *store.Tx, r api.Release, number uint64) error {
	if err := releases.Delete(tx, h.open); err != nil || h.last() == nil {
		return err
	}
	if r.Reverts == h.last().Release.ID && r.Result != api.ReleaseRolledBack {
		failed := *h.last()
		failed.IsNotReverted = true
		return releases.Put(tx, &failed)
	}
	if r.Reverts != "" || r.Result == api.ReleaseUnfinished {
		return nil
	}
	if err := h.putMarks(tx, h.markedUp()); err != nil || r.Type == api.ReleaseOfOneOff {
		return err
	}
	last, _ := tx.Releases.Get(releases.LastDeployed(h.ended).Meta.ID) // The marks may have changed it.
	if r.Result == api.ReleaseSucceeded && !last.Worked() {
		confirmed := *last
		confirmed.Confirmed = true
		if err := releases.Put(tx, &confirmed); err != nil {
			return err
		}
	}
	return h.noteAttempt(tx, r, number, r.HasFailed() && r.RollbackTo == 0)
}

// noteAttempt updates api.StoredStack.Attempt at the end of a deployment with a number, or after a change by hand.
func (h history) noteAttempt(tx *store.Tx, r api.Release, number uint64, hasFailedUnchanged bool) error {
	return releases.EditStack(tx, h.stack, func(s *api.StoredStack) {
		switch {
		case hasFailedUnchanged:
			s.Attempt = max(s.Attempt, number)
		case r.Type == api.ReleaseOfOneOff:
		case number < s.Attempt && control.OneOf(r.Type, api.ReleaseOfFiles, api.ReleaseOfRollback):
			// A later deployment has begun meanwhile. The other types need not have a number of their own.
		default:
			s.Attempt = 0
		}
	})
}

// rolledBackChanges returns the changes to a stack's services that the cluster has rolled back automatically since a
// release began. saved is the release's state, or nil if it has none yet.
func rolledBackChanges(v *store.View, stack string, since api.Release, saved *releases.State) (out []change) {
	for s := range v.Services.By(store.ByStack, stack) {
		if !rolledBack(s, since, saved) || s.Previous == nil {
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

// rolledBack reports whether the cluster has started an automatic rollback of a service since a release began.
func rolledBack(s *api.Service, since api.Release, saved *releases.State) bool {
	rollouts := s.Rollouts
	r := rollouts.Current()
	if r.Kind != api.RolloutRollback || r.Reason.Code == api.ReasonRollbackCompleted {
		return false
	}
	if rollouts.FromRelease(since.ID) != nil {
		return true
	}
	if saved != nil {
		if was := saved.Service(s.Spec.Name); was != nil && was.Rollout != "" {
			return r.ID != was.Rollout
		}
	}
	// Only the time is known of an update that no deployment has marked, such as a manual update.
	isMarked := len(rollouts) > 1 && rollouts[len(rollouts)-2].Release != ""
	return !isMarked && !r.StartedAt.Before(since.Time)
}

// Forget removes the release history of a stack whose services were removed. If the stack is a preview
// environment, Forget returns true, and the leader removes the preview's remaining objects.
func Forget(ctx context.Context, c *control.Control, stack string) (preview bool, err error) {
	if err := c.May(access.Remove, access.Services, "", stack); err != nil {
		return false, err
	}
	if preview, err = EndPreview(ctx, c, stack); err != nil || hasServices(c.View(), stack) {
		return preview, err
	}
	return preview, errors.Join(forget(ctx, c, stack), removeUnusedInputs(ctx, c, stack))
}

func forget(ctx context.Context, c *control.Control, stack string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		return errors.Join(deleteAll(tx, releases.Of(&tx.View, stack)), deleteDeployments(tx, stack), clearIfGone(tx, stack))
	})
}

// deleteDeployments deletes the deployments of a stack that was removed.
func deleteDeployments(tx *store.Tx, stack string) (err error) {
	for _, d := range deployments.Of(&tx.View, stack) {
		// The removal has superseded all deployments, except one that was submitted afterwards.
		if order := releases.Stack(&tx.View, stack); d.Number < order.Winner || d.Status.HasEnded() {
			err = errors.Join(err, deployments.Delete(tx, d))
		}
	}
	return err
}
