package releaseapi

import (
	"fmt"
	"math"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// defaultTarget returns the release that a rollback restores if the user does not specify a release, or nil
// if there is no suitable release. differs reports how the current stack differs from a release.
//
// After a failed deployment, the target is the last release that worked, even if the stack is already in that
// state. This way, a script that rolls back after every failed deployment does not go back too far. In all
// other cases, the target is the last release that worked and that differs from the running stack. Releases
// that an earlier rollback has reverted are skipped, so that a second rollback goes further back.
func defaultTarget(ended []*api.StoredRelease, differs func(*api.StoredRelease) (changeKinds, error)) (*api.StoredRelease, error) {
	failed := ended[len(ended)-1].RefusedSince || slices.ContainsFunc(ended[lastIndex(ended, worked)+1:], func(r *api.StoredRelease) bool {
		// manually scaling a failed release does not make that release the rollback target
		return !r.Outside || r.Result == api.ReleaseRolledBack
	})
	upTo := uint64(math.MaxUint64)
	// ignore manual scaling since the last deployment: that is not the change that the user wants to roll back
	counts := followed | changed
	for i, r := range slices.Backward(ended) {
		if r.Number > upTo {
			continue
		}
		if r.Worked() {
			if kinds, err := differs(r); err != nil || failed || kinds&counts != 0 {
				return ended[i], err
			}
		}
		if !r.Outside {
			counts |= scaled
		}
		if r.RollbackTo != 0 && (r.Worked() || r.Result == api.ReleaseUnfinished || r.Result == api.ReleaseConverging) {
			upTo = r.RollbackTo
		}
	}
	return nil, nil
}

// lastRunOf returns the number of the last release, before the newest one, in which the stack had the state of a default
// target. The revert of a failed deployment is such a release, and its data is newer than that of the target. The result is
// 0 if the target is the newest release.
func (h history) lastRunOf(target *api.StoredRelease, state *releases.State) uint64 {
	all := releases.WithoutOneOffs(h.asIfSuperseded())
	for i, r := range slices.Backward(all[:len(all)-1]) {
		if r.Number <= target.Number {
			break
		}
		was, err := releases.StateOf(h.view, r)
		if err != nil || all[i+1].Release.ID == r.Release.ID+api.RevertSuffix {
			continue
		}
		wanted := state
		if r.Result == api.ReleaseRolledBack { // A revert leaves completed jobs as they are.
			wanted, was = withoutJobs(state), withoutJobs(was)
		}
		if kindsOf(compare(h.stack, wanted, was))&(followed|changed) == 0 {
			return r.Number
		}
	}
	if target.Number == all[len(all)-1].Number {
		return 0
	}
	return target.Number
}

func withoutJobs(state *releases.State) *releases.State {
	rest := *state
	rest.Services = slices.DeleteFunc(slices.Clone(state.Services), func(s releases.Service) bool { return api.Job(s.Spec.Mode) })
	return &rest
}

// asIfSuperseded returns the releases as a rollback finds them that supersedes the deployment in progress: that deployment
// is an unfinished release, even if it has not written anything yet.
func (h history) asIfSuperseded() []*api.StoredRelease {
	var unfinished api.Release
	stored := deployments.InProgress(h.view, h.stack)
	switch {
	case h.open != nil:
		unfinished = h.open.Release
	case stored != nil && !stored.Status.FailedLater: // The leader has not begun the deployment yet.
		unfinished = api.Release{Source: stored.Status.Source, RollbackTo: stored.Status.RollbackTo, Outside: len(stored.Images) > 0}
	default:
		return h.ended
	}
	unfinished.Number, unfinished.Result = h.next(), api.ReleaseUnfinished
	return append(slices.Clip(h.ended), &api.StoredRelease{Release: unfinished})
}

// target returns the release with the given number, or the default rollback target if the number is 0.
func (h history) target(number uint64) (*api.StoredRelease, error) {
	if len(h.ended) == 0 {
		err := errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has no releases: see 'shoal stack ls'", h.stack))
		return nil, api.WithReason(err, api.Reason{Code: api.ReasonNoReleases, Name: h.stack})
	}
	if number != 0 {
		if i := slices.IndexFunc(h.ended, func(r *api.StoredRelease) bool { return r.Number == number }); i >= 0 {
			return h.ended[i], nil
		}
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has no release %d: see 'shoal stack history %[1]s'", h.stack, number))
	}
	is, err := h.stateToUndo()
	if err != nil {
		return nil, err
	}
	r, err := defaultTarget(releases.WithoutOneOffs(h.asIfSuperseded()), func(r *api.StoredRelease) (changeKinds, error) {
		was, err := releases.StateOf(h.view, r)
		if err != nil {
			return 0, err
		}
		return kindsOf(compare(h.stack, was, is)), nil
	})
	switch {
	case r == nil && len(h.ended) == 1:
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has only one release, so there is no earlier "+
			"release to roll back to", h.stack))
	case r == nil:
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"stack %s has no earlier successful release: choose a release from 'shoal stack history %[1]s' with --to", h.stack))
	}
	return r, err
}
