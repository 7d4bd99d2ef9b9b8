package releaseapi

import (
	"fmt"
	"math"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/service/releases"
)

// defaultTarget returns the release that a rollback returns to if the user names none; nil if there is none. differs
// says how the stack differs from a release.
//
// After a failure, that is the last one that worked, even if the cluster has returned to it already or never left it: a
// script that rolls back whenever a deployment fails must not go further. Otherwise it is the last one that worked and is
// not what runs.
// Releases that a rollback has taken back are skipped, so that a second one goes further back.
func defaultTarget(ended []releases.Stored, differs func(releases.Stored) (changeKinds, error)) (*releases.Stored, error) {
	failed := ended[len(ended)-1].RefusedSince || slices.ContainsFunc(ended[lastIndex(ended, worked)+1:], func(r releases.Stored) bool {
		return !r.Outside || r.Result == api.ReleaseRolledBack // scaling a bad release by hand does not make it the target
	})
	upTo := uint64(math.MaxUint64)
	counts := followed | changed // scaling by hand since the last deployment is not what a user wants to take back
	for i, r := range slices.Backward(ended) {
		if r.Number > upTo {
			continue
		}
		if r.Worked() {
			if kinds, err := differs(r); err != nil || failed || kinds&counts != 0 {
				return &ended[i], err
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

// target returns the release of a number, or the default for 0.
func (h history) target(number uint64) (*releases.Stored, error) {
	if len(h.ended) == 0 {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has no releases: see 'shoal stack ls'", h.stack))
	}
	if number != 0 {
		if i := slices.IndexFunc(h.ended, func(r releases.Stored) bool { return r.Number == number }); i >= 0 {
			return &h.ended[i], nil
		}
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has no release %d: see 'shoal stack history %[1]s'", h.stack, number))
	}
	is := stateOf(h.view, h.stack, &releases.State{})
	r, err := defaultTarget(h.ended, func(r releases.Stored) (changeKinds, error) {
		was, err := r.State(h.view)
		if err != nil {
			return 0, err
		}
		return kindsOf(compare(h.stack, was, is)), nil
	})
	switch {
	case r == nil && len(h.ended) == 1:
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s has only one release: there is none to return to", h.stack))
	case r == nil:
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"stack %s has no earlier release that worked: choose one of 'shoal stack history %[1]s' with --to", h.stack))
	}
	return r, err
}
