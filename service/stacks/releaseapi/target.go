package releaseapi

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// release returns the release that a user has named.
func (h history) release(number uint64) (*api.StoredRelease, error) {
	if r := releases.Find(h.ended, number); r != nil {
		return r, nil
	}
	return nil, h.noTarget(fmt.Sprintf("has no release %d: see 'shoal stack history %s'", number, h.stack))
}

func (h history) noTarget(why string) error {
	if len(h.ended) == 0 {
		err := errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has no releases: see 'shoal stack ls'", h.stack))
		return api.WithReason(err, api.Reason{Code: api.ReasonNoReleases, Name: h.stack})
	}
	return errdefs.ErrFailedPrecondition.WithMessage("stack " + h.stack + " " + why)
}

func (h history) noDefaultTarget() error {
	if len(h.ended) == 1 {
		return h.noTarget("has only one release, so there is no earlier release to roll back to")
	}
	return h.noTarget(fmt.Sprintf("has no earlier successful release: choose a release from 'shoal stack history %s' with --to", h.stack))
}

// untilNow returns the releases as a rollback finds them. They end with one that is not stored if something has happened
// since the last release: a deployment that the rollback supersedes, or an attempt without a change.
func (h history) untilNow(now time.Time) []*api.StoredRelease {
	hasAttempt := releases.Stack(h.view, h.stack).Attempt != 0
	switch {
	case h.open != nil && (h.open.Type != api.ReleaseOfOneOff || !hasAttempt):
		return h.with(h.open.Release, now)
	case hasAttempt:
		return h.with(api.Release{Type: api.ReleaseOfFiles}, now)
	}
	return h.ended
}

// with returns the releases, followed by an unfinished one that is not stored.
func (h history) with(pending api.Release, now time.Time) []*api.StoredRelease {
	pending.Number, pending.Result, pending.Time = h.next(), api.ReleaseUnfinished, now
	return append(slices.Clip(h.ended), &api.StoredRelease{Release: pending, Standing: releases.StandingAfter(h.ended, pending)})
}

// defaultTarget returns the release that a rollback without data returns to.
//
// After a failure, that is the last good release, even if the stack already runs it. So a script that rolls back after
// each failed deployment does not go back too far.
func (h history) defaultTarget(now time.Time) (target *api.StoredRelease, err error) {
	if len(h.ended) == 0 {
		return nil, h.noDefaultTarget()
	}
	all := h.untilNow(now)
	if last := all[len(all)-1]; last.Standing.HasFailed {
		target = releases.Find(h.ended, last.Standing.Good)
	} else if target, err = h.earlierGood(last); err != nil {
		return nil, err
	}
	if target == nil {
		return nil, h.noDefaultTarget()
	}
	return target, nil
}

// earlierGood returns the last release that has worked and differs from the running stack, or nil. It skips the releases
// that a rollback has undone, so that a second rollback goes further back. newest is the last release of untilNow.
func (h history) earlierGood(newest *api.StoredRelease) (*api.StoredRelease, error) {
	is, err := h.stateToUndo(newest)
	if err != nil {
		return nil, err
	}
	upTo := uint64(math.MaxUint64)
	// The release before a restore differs in its data, even if it has the same services.
	last := releases.LastDeployed(h.ended)
	hasOtherData := last.Type == api.ReleaseOfRestore && last.WithData
	counts := followed | changed // Manual scaling since the last deployment is not what the user wants to undo.
	for _, r := range slices.Backward(releases.WithoutOneOffs(h.ended)) {
		if r.Number > upTo {
			continue
		}
		if r.Worked() {
			was, err := releases.StateOf(h.view, r)
			if err != nil || hasOtherData && r != last || kindsOf(compare(h.stack, was, is))&counts != 0 {
				return r, err
			}
		}
		if !r.Outside {
			counts |= scaled
		}
		if r.RollbackTo != 0 && (r.Worked() || r.Result == api.ReleaseUnfinished) {
			upTo = r.RollbackTo
		}
	}
	return nil, nil
}

// dataTarget is the default target of a rollback with data.
type dataTarget struct {
	// code has the services that fit the restore point of the release with the number data.
	code        *api.StoredRelease
	data        uint64
	isAmbiguous bool
}

// defaultDataTarget returns the state from before the stack's trouble, or else from before its last deployment.
func (h history) defaultDataTarget(now time.Time) (dataTarget, error) {
	if len(h.ended) == 0 {
		return dataTarget{}, h.noDefaultTarget()
	}
	all := h.untilNow(now)
	if len(all) == len(h.ended) {
		was, is, err := h.states()
		if err != nil {
			return dataTarget{}, err
		}
		if kindsOf(h.withoutDown(compare(h.stack, was, is), is))&changed != 0 {
			all = h.with(api.Release{Type: api.ReleaseOfOutside}, now)
		}
	}
	standing := all[len(all)-1].Standing
	data := releases.Find(h.ended, standing.Undo)
	if data == nil {
		return dataTarget{}, h.noDefaultTarget()
	}
	target := dataTarget{code: data, data: data.Number, isAmbiguous: standing.IsAmbiguous}
	// A revert may have kept a new image, such as that of a database. Only its own services then fit its data.
	if good := releases.Find(h.ended, data.Standing.Good); good != nil && h.haveSameServices(good, data) {
		target.code = good
	}
	return target, nil
}

// isBeforeRestore reports whether a release is the one that the last deployment has left when it replaced the data.
func (h history) isBeforeRestore(number uint64) bool {
	all := releases.WithoutOneOffs(h.ended)
	last := all[len(all)-1]
	isRestore := last.Type == api.ReleaseOfRestore || last.Type == api.ReleaseOfRollback // A preview gets only a copy of data.
	return last.WithData && isRestore && len(all) > 1 && all[len(all)-2].Number == number
}

// haveSameServices reports whether two releases differ at most in their jobs, their variables and their scale.
func (h history) haveSameServices(a, b *api.StoredRelease) bool {
	was, wasErr := releases.StateOf(h.view, a)
	is, isErr := releases.StateOf(h.view, b)
	return wasErr == nil && isErr == nil && serviceChanges(h.stack, withoutJobs(was), withoutJobs(is))&(followed|changed) == 0
}

func withoutJobs(state *releases.State) *releases.State {
	rest := *state
	rest.Services = slices.DeleteFunc(slices.Clone(state.Services), func(s releases.Service) bool { return api.Job(s.Spec.Mode) })
	return &rest
}
