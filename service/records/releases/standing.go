package releases

import (
	"cmp"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// oneTroubleWithin is how long after the start of a trouble a deployment is certainly an attempt to fix it. A later one may
// have nothing to do with the trouble, and the writes in between may be worth keeping.
const oneTroubleWithin = time.Hour

// Put stores a release with its standing. A result can change after later releases were made, so Put also updates their
// standings. It modifies r, which must be a copy.
func Put(tx *store.Tx, r *api.StoredRelease) error {
	all := Of(&tx.View, r.Stack)
	earlier := slices.DeleteFunc(slices.Clone(all), func(other *api.StoredRelease) bool { return other.Number >= r.Number })
	r.Standing = StandingAfter(earlier, r.Release)
	if err := tx.Put(r); err != nil {
		return err
	}
	earlier = append(earlier, r)
	for _, later := range all {
		if later.Number <= r.Number {
			continue
		}
		if standing := StandingAfter(earlier, later.Release); standing != later.Standing {
			later = new(*later)
			later.Standing = standing
			if err := tx.Put(later); err != nil {
				return err
			}
		}
		earlier = append(earlier, later)
	}
	return nil
}

// Find returns the release with a number, or nil.
func Find(all []*api.StoredRelease, number uint64) *api.StoredRelease {
	if i := slices.IndexFunc(all, func(r *api.StoredRelease) bool { return r.Number == number }); i >= 0 {
		return all[i]
	}
	return nil
}

// StandingAfter returns the standing of a stack after a release, given the earlier releases with the oldest first.
func StandingAfter(earlier []*api.StoredRelease, r api.Release) api.Standing {
	var s api.Standing
	if n := len(earlier); n > 0 {
		s = earlier[n-1].Standing
	}
	switch {
	case r.Result == api.ReleaseDeploying:
		return s
	case isHalfDone(r): // The releases between a rollback and its target were already given up.
		s.Current = cmp.Or(r.RollbackTo, s.Current)
	default:
		s.Current = r.Number
	}
	if r.Type == api.ReleaseOfOneOff {
		return s
	}
	isRollback := r.Type == api.ReleaseOfRollback
	isManual := r.Type == api.ReleaseOfOutside || r.Type == api.ReleaseOfScaling
	switch {
	case r.Worked():
		s.Good, s.HasFailed = r.Number, false
	case isRollback && (r.Result == api.ReleaseUnfinished || r.Result == api.ReleaseConverging):
		s.Good, s.HasFailed = r.RollbackTo, true
	case !isManual || r.Result == api.ReleaseRolledBack:
		s.HasFailed = true
	}
	switch {
	case r.Reverts != "" && s.InTrouble || r.Type == api.ReleaseOfScaling:
		return s
	case isRollback:
		return afterRollback(s, earlier, r)
	case isManual && s.InTrouble:
		s.IsAmbiguous = true // A manual change has no restore point, and the user may want to undo only that change.
		return s
	}
	return afterDeployment(s, earlier, r)
}

// isHalfDone reports whether a release has never worked, and its command has neither completed nor reverted it.
func isHalfDone(r api.Release) bool {
	isFailedRevert := r.Reverts != "" && r.Result != api.ReleaseRolledBack
	return !r.Worked() && (r.Result == api.ReleaseUnfinished || r.IsNotReverted || isFailedRevert)
}

// RevertTarget returns the release to which the stack returns if the release with an ID fails, and the release just before
// the failed one. There is no target if the stack has not worked since it was created or taken down.
func RevertTarget(v *store.View, stack, id string) (target, previous uint64) {
	earlier := Of(v, stack)
	if i := slices.IndexFunc(earlier, func(r *api.StoredRelease) bool { return r.Release.ID == id }); i >= 0 {
		earlier = earlier[:i]
	}
	for _, r := range slices.Backward(earlier) {
		if r.TakenDown {
			break
		}
		if last := earlier[len(earlier)-1]; r.Worked() {
			return last.Standing.Current, last.Number
		}
	}
	return 0, 0
}

// afterDeployment updates the part of a standing that is about data.
func afterDeployment(s api.Standing, earlier []*api.StoredRelease, r api.Release) api.Standing {
	hasWorked := r.Worked() && r.SameAs == 0
	if runsGoodRelease(earlier) && (hasWorked || !s.InTrouble) {
		s.Undo, s.Since = LastDeployed(earlier).Number, r.Time
	}
	s.IsAmbiguous = s.Undo != 0 && r.Time.Sub(s.Since) > oneTroubleWithin
	s.InTrouble = !hasWorked
	return s
}

// afterRollback updates the part of a standing that is about data.
func afterRollback(s api.Standing, earlier []*api.StoredRelease, r api.Release) api.Standing {
	target, undo := Find(earlier, r.RollbackTo), Find(earlier, s.Undo)
	if target == nil {
		return s
	}
	var good uint64
	if undo != nil {
		good = undo.Standing.Good
	}
	switch {
	case r.WithData && r.Worked():
		if original := Find(earlier, target.Running()); original != nil {
			target = original
		}
		s.Undo, s.Since, s.IsAmbiguous, s.InTrouble = target.Standing.Undo, target.Standing.Since, target.Standing.IsAmbiguous, false
	case s.InTrouble && target.Number >= good:
	case target.Number == good:
		// The next rollback may be meant to add the data to this one, or to go further back.
		s.IsAmbiguous, s.InTrouble = r.Worked() && target.Standing.Undo != 0, true
	default:
		s.Undo, s.Since, s.IsAmbiguous, s.InTrouble = target.Number, target.Time, true, true
	}
	return s
}

// runsGoodRelease reports whether a stack runs the services of a release that has worked.
func runsGoodRelease(all []*api.StoredRelease) bool {
	for _, r := range slices.Backward(all) {
		if r.Type == api.ReleaseOfOneOff || r.Type == api.ReleaseOfScaling && !r.Worked() {
			continue
		}
		original := Find(all, r.SameAs)
		return r.Worked() || original != nil && original.Worked()
	}
	return false
}

// SameAs returns api.Release.SameAs. isUnchanged says whether the release has the services of the release before it.
func SameAs(earlier []*api.StoredRelease, r api.Release, isUnchanged bool) uint64 {
	switch {
	case r.Reverts != "" && r.Result == api.ReleaseRolledBack:
		if target := Find(earlier, r.RollbackTo); target != nil {
			return target.Running()
		}
		return r.RollbackTo
	case r.HasFailed() && isUnchanged && !r.WithData && len(earlier) > 0:
		return earlier[len(earlier)-1].Running()
	}
	return 0
}
