package releaseapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// Record records the start or the result of a stack deployment. When the deployment ends, the current state
// of the stack is saved as a release, and Record returns that release. The release number is 0 if nothing has
// changed. For a deployment that is only announced, the number is that of the deployment; see api.DeploymentHeader.
func Record(ctx context.Context, c *control.Control, stack string, d api.Deployment) (made api.Release, err error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return made, err
	}
	if err := errors.Join(validStack(stack), validDeployment(d), validOrigin(d.Origin)); err != nil {
		return made, err
	}
	if d.Result == api.ReleasePreparing {
		// The default target of a rollback depends on what has happened since the last release. An error here shows again
		// when the deployment begins.
		_ = ifIdle(c, stack, func(h history) error { return h.catchUp(ctx, c, changed) })
		made.Number, err = numberDeployment(ctx, c, stack, false)
		return made, err
	}
	r, isStored := releaseOf(c, stack, d)
	if isStored {
		if made, isRepeated, err := recordAgain(ctx, c, stack, r); isRepeated || err != nil {
			return made, err
		}
	}
	switch d.Result {
	case api.ReleaseDeploying:
		if err := withFirstOrigin(ctx, c, stack, d.Origin, func() error { return begin(ctx, c, stack, r) }); err != nil {
			return made, err
		}
		return made, variableapi.RecordSources(ctx, c, stack, d.Sources, slices.Collect(maps.Keys(d.After)))
	case api.ReleaseRefused:
		return made, refused(ctx, c, stack, r)
	}
	err = edit(c, stack, func(h history) (err error) {
		made, err = h.end(ctx, c, r, d.After)
		return err
	})
	return made, err
}

// releaseOf returns the release that a report is about, and whether the leader runs its deployment.
func releaseOf(c *control.Control, stack string, d api.Deployment) (r api.Release, isStored bool) {
	r = api.Release{
		ID: d.ID, Time: c.Now().UTC(), Who: shorten(c.CallerName()), Source: shorten(d.Source), RollbackTo: d.RollbackTo,
		Result: d.Result, Problem: shorten(d.Problem),
	}
	id, isRevert := strings.CutSuffix(d.ID, api.RevertSuffix)
	if isRevert {
		r.Reverts = id
	}
	stored, exists := c.View().Deployments.One(store.ByName, id)
	if isStored = exists && stored.Status.Stack == stack; !isStored {
		stored = &api.StoredDeployment{}
	}
	if !isRevert {
		r.Checkout = stored.Status.Checkout
	}
	if stored.Status.Source == api.SourceOneOff && stored.Crash == nil {
		r.Source = api.SourceOneOff // The revert belongs to the one-off command, too.
	}
	r.Type = typeOf(r, stored)
	r.Outside = r.Type == api.ReleaseOfImages // An automatic image update does not deploy the stack's files.
	return r, isStored
}

// typeOf returns the type of a release that a deployment makes.
func typeOf(r api.Release, d *api.StoredDeployment) api.ReleaseType {
	switch {
	case r.Source == api.SourceOneOff:
		return api.ReleaseOfOneOff
	case d.Status.Backup != "":
		return api.ReleaseOfRestore
	case len(d.Images) > 0:
		return api.ReleaseOfImages
	case r.RollbackTo != 0 && r.Reverts == "":
		return api.ReleaseOfRollback
	}
	return api.ReleaseOfFiles
}

// recordAgain handles a report about a release that the history already has. A new leader repeats the reports of a
// deployment, and a release that has succeeded can still fail.
func recordAgain(ctx context.Context, c *control.Control, stack string, r api.Release) (made api.Release, isRepeated bool, err error) {
	err = edit(c, stack, func(h history) error {
		i := slices.IndexFunc(h.all, func(had *api.StoredRelease) bool { return had.Release.ID == r.ID })
		isRepeated = i >= 0 && (h.all[i] != h.open || r.Result == api.ReleaseDeploying)
		if !isRepeated || r.Result == api.ReleaseDeploying {
			return nil
		}
		next := *h.all[i]
		made = next.Release
		if next.Result != api.ReleaseSucceeded || r.Result == api.ReleaseSucceeded {
			return nil
		}
		next.Result, next.Problem, next.Confirmed = r.Result, r.Problem, false
		made = next.Release
		return h.update(ctx, c, func(tx *store.Tx) error { return releases.Put(tx, &next) })
	})
	return made, isRepeated, err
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
		api.ReleaseUnplaceable, api.ReleaseTimedOut, api.ReleaseUnfinished, api.ReleaseConverging, api.ReleaseRefused,
		api.ReleasePreparing, api.ReleaseCanceled):
		return control.Invalid("unknown deployment result %q: this version of shoal does not support it", shorten(string(d.Result)))
	}
	return nil
}

// begin records the changes made to a stack since its last release, so that a rollback can return to the
// state before this deployment. It then opens the next release.
func begin(ctx context.Context, c *control.Control, stack string, r api.Release) error {
	if err := reviewDown(ctx, c, stack); err != nil {
		return err
	}
	if err := catchUp(ctx, c, stack, scaled|followed|changed); err != nil {
		return err
	}
	return edit(c, stack, func(h history) error {
		r.Number = h.next()
		return h.write(ctx, c, r, nil)
	})
}

// refused records a deployment that failed before it changed anything, so that the next rollback leaves the
// stack as it is. If another deployment is in progress, refused does nothing.
func refused(ctx context.Context, c *control.Control, stack string, r api.Release) error {
	if err := ifIdle(c, stack, func(h history) error { return h.catchUp(ctx, c, scaled|followed|changed) }); err != nil {
		return err
	}
	return ifIdle(c, stack, func(h history) error { return h.endUnchanged(ctx, c, r) })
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

// end saves the current state of the stack as the release of a deployment. after holds the service
// dependencies that have changed.
func (h history) end(ctx context.Context, c *control.Control, r api.Release, after map[string][]api.Dependency) (api.Release, error) {
	if h.open != nil {
		if h.open.Release.ID != r.ID {
			return api.Release{}, nil // a later deployment is in progress, and its release will include these changes
		}
		r.Time, r.Who = h.open.Time, h.open.Who
	}
	was, is, err := h.states()
	if err != nil {
		return api.Release{}, err
	}
	changes := slices.Concat(compare(h.stack, was, is), rolledBackChanges(h.view, h.stack, r, nil))
	// a refused deployment has not changed the service dependencies either
	if len(changes) > 0 || r.Result == api.ReleaseSucceeded {
		for i := range is.Services {
			if list, ok := after[is.Services[i].Name]; ok {
				is.Services[i].After = list
			}
		}
		changes = slices.Concat(compare(h.stack, was, is), rolledBackChanges(h.view, h.stack, r, nil))
	}
	data := dataChanges(h.view, h.stack, r.ID)
	r.WithData, changes = len(data) > 0, append(data, changes...)
	if len(changes) == 0 && r.Result == api.ReleaseSucceeded && r.Type != api.ReleaseOfOneOff {
		changes = h.changesOfOneOffs(is, after)
	}
	if len(changes) == 0 || len(is.Services) == 0 {
		return api.Release{}, h.endUnchanged(ctx, c, r)
	}
	r.Number, r.Changes = h.next(), describe(changes)
	r.SameAs = h.sameAs(r, is)
	if err := h.write(ctx, c, r, is); err != nil {
		// Close the open release, so that the history does not show the deployment as still in progress.
		return api.Release{}, errors.Join(err, h.endUnchanged(ctx, c, api.Release{Result: api.ReleaseUnfinished}))
	}
	return r, nil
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
	return releases.SameAs(earlier, r, serviceChanges(h.stack, was, is)&^reordered == 0)
}

// endUnchanged ends a deployment without creating a release. Its result confirms the last release, or says that the next
// rollback must not go behind that release.
func (h history) endUnchanged(ctx context.Context, c *control.Control, r api.Release) error {
	return h.update(ctx, c, func(tx *store.Tx) error {
		if err := deleteAll(tx, h.all[len(h.ended):]); err != nil || h.last() == nil || r.Result == api.ReleaseUnfinished {
			return err
		}
		if h.open != nil {
			if err := h.putMarks(tx, h.markedUp()); err != nil {
				return err
			}
		}
		if r.Type == api.ReleaseOfOneOff {
			return nil
		}
		hasSucceeded := control.OneOf(r.Result, api.ReleaseSucceeded, api.ReleaseConverging)
		last, _ := tx.Releases.Get(releases.LastDeployed(h.ended).Meta.ID) // The marks may have changed it.
		next := *last
		if last.Result == api.ReleaseUnfinished && r.Result == api.ReleaseSucceeded && r.Source != "" && r.Source == last.Source {
			next.Result, next.Problem = r.Result, "" // for example, a new leader has finished deploying a git commit
		}
		next.Confirmed = last.Confirmed || r.Result == api.ReleaseSucceeded && !next.Worked()
		next.RefusedSince = r.RollbackTo == 0 && !hasSucceeded
		if next.Result == last.Result && next.Confirmed == last.Confirmed && next.RefusedSince == last.RefusedSince {
			return nil
		}
		return releases.Put(tx, &next)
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
	return preview, errors.Join(forget(ctx, c, stack), removeUnusedOrigins(ctx, c), removeUnusedInputs(ctx, c, stack))
}

func forget(ctx context.Context, c *control.Control, stack string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		return errors.Join(deleteAll(tx, releases.Of(&tx.View, stack)), deleteDeployments(tx, stack))
	})
}

// deleteDeployments deletes the deployments of a stack that was removed.
func deleteDeployments(tx *store.Tx, stack string) (err error) {
	for _, d := range deployments.Of(&tx.View, stack) {
		// The removal has superseded all deployments, except one that was submitted afterwards.
		if order, _ := releases.OrderOf(&tx.View, stack); d.Number < order.Winner || d.Status.HasEnded() {
			err = errors.Join(err, deployments.Delete(tx, d))
		}
	}
	return err
}
