package backups

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// This file keeps the status of a continuous backup in the cluster's state, and removes expired moments.

// reporter is the part of a follower that stores its status.
type reporter struct {
	status    api.ContinuousStatus // as it is stored
	reporting attempts
	// addedBytes counts the changes that were uploaded since measuredFrom.
	addedBytes   uint64
	measuredFrom time.Time
	// wasRestarted lets the first estimate start again only once, because a command waits for it.
	wasRestarted bool
	pruneProblem string
}

// startReport stores the status if it says something new, or is due.
func (f *follower) startReport(ctx context.Context, now time.Time) {
	isOpening := f.archive == nil && f.opening.problem == "" && now.Sub(f.opening.since) < api.MomentAccuracy
	isFirstLook := f.archive != nil && f.observed.view == nil
	if isOpening || isFirstLook || !f.reporting.isDue(now) {
		return
	}
	next, before := f.statusAt(now), f.status
	isSame := haveSameOpenGaps(next.Timeline, before.Timeline) &&
		slices.EqualFunc(next.Timeline.Deployments, before.Timeline.Deployments, isSameRelease) &&
		next.Timeline.Until.IsZero() == before.Timeline.Until.IsZero() &&
		(next.MeasuredFor == 0) == (before.MeasuredFor == 0) &&
		(next.Problem == "") == (before.Problem == "") &&
		len(next.Slow) == len(before.Slow)
	if isSame && now.Sub(before.CheckedAt).Abs() < api.ContinuousStatusEvery-api.MomentEvery {
		return
	}
	f.reporting.since = now
	f.inBackground(ctx, func() func() {
		err := f.Store.Update(ctx, func(tx *store.Tx) error {
			t, exists := tx.FullBackupTargets.Get(f.targetID)
			if !exists || !isFollowed(&tx.View, t) {
				return nil
			}
			t = api.Clone(t)
			t.Continuous = &next
			return tx.Put(t)
		})
		return func() {
			f.reporting.end(err, f.Now(), api.MomentEvery)
			if err == nil {
				f.status = next
			}
		}
	})
}

func isSameRelease(a, b api.TimelineDeployment) bool {
	return a.Stack == b.Stack && a.Release == b.Release
}

func (f *follower) statusAt(now time.Time) api.ContinuousStatus {
	if f.archive == nil {
		s := f.status
		from := earliest(cmp.Or(s.CheckedAt, now).Add(api.MomentAccuracy), now)
		s.Timeline = withGapForAll(s.Timeline, from, cmp.Or(f.opening.problem, "the target does not answer"))
		s.CheckedAt = now
		return s
	}
	s := api.ContinuousStatus{Timeline: f.stored.Timeline, CheckedAt: now}
	s.Timeline.Span = f.plan.KeepContinuous
	if len(f.queue) > 0 && now.Sub(f.queue[0].moment.At) > api.MomentAccuracy {
		why := whyLate
		if f.queue[0].digest != f.state.digest {
			why = "a moment is still being stored, with its images and the cluster's state"
		}
		why = cmp.Or(f.recording.problem, why)
		if err := f.archive.Retrying(); err != nil {
			why = bounded([]string{err.Error()})[0]
		}
		s.Timeline.Gaps = f.queue[0].moment.Timeline.Gaps // They may have begun before that moment.
		s.Timeline = withGapForAll(s.Timeline, f.queue[0].moment.At, why)
	}
	if len(f.state.missing) > 0 {
		s.Problem = "the moments do not have " + bounded([]string{strings.Join(f.state.missing, "; ")})[0]
	}
	for _, name := range slices.Sorted(maps.Keys(f.chains)) {
		c := f.chains[name]
		if c.changes.Interval > 0 {
			s.Slow = append(s.Slow, api.SlowData{Volume: name, Interval: c.changes.Interval.Round(time.Second), Why: c.changes.Slow})
		}
		if c.basing.failures > 1 && c.head != "" {
			s.Problem = cmp.Or(s.Problem, "cannot store a new copy of volume "+name+": "+c.basing.problem)
		}
	}
	s.Slow = s.Slow[:min(len(s.Slow), maxLines)]
	s.Problem = cmp.Or(s.Problem, f.pruneProblem)
	s.BytesPerDay, s.MeasuredFor = f.estimate(now)
	return s
}

// withGapForAll returns a timeline that is behind with everything. It keeps the beginning of such a gap.
func withGapForAll(t api.Timeline, from time.Time, why string) api.Timeline {
	all := appCoverage{}
	if i := slices.IndexFunc(t.Gaps, all.continues); i >= 0 {
		from = earliest(from, t.Gaps[i].From)
	}
	t.Gaps = append(slices.DeleteFunc(slices.Clone(t.Gaps), all.continues), api.TimelineGap{From: from, Why: why})
	return t
}

// countChanges adds the next snapshot of a chain to the estimate. It leaves out the first changes of a chain, because
// they are those of a longer time. The first estimate then starts again: it is so short that it would have no changes.
func (r *reporter) countChanges(c *chain, next api.VolumeSnapshot) {
	switch {
	case c.hasData() && c.head != c.headBase:
		r.addedBytes += next.Added
	case r.status.MeasuredFor == 0 && next.ID != c.head && !r.wasRestarted:
		r.measuredFrom, r.wasRestarted = time.Time{}, true
	}
}

// estimate returns what a day of changes adds to the target. New bases add about a third to the changes.
func (f *follower) estimate(now time.Time) (bytesPerDay uint64, measuredFor time.Duration) {
	const day = 24 * time.Hour
	if f.measuredFrom.IsZero() {
		if !f.stored.At.IsZero() && !slices.ContainsFunc(f.apps, f.isAwaited) {
			f.measuredFrom, f.addedBytes = now, 0
		}
		return f.status.BytesPerDay, f.status.MeasuredFor
	}
	measuredFor = now.Sub(f.measuredFrom)
	if measuredFor > 2*day {
		f.measuredFrom, f.addedBytes = now.Add(-measuredFor/2), f.addedBytes/2
		measuredFor /= 2
	}
	// The estimate of an earlier leader stays until this one has a better one.
	if measuredFor < max(api.MomentAccuracy, min(f.status.MeasuredFor, time.Hour)) {
		return f.status.BytesPerDay, f.status.MeasuredFor
	}
	return uint64(float64(f.addedBytes) * 4 / 3 * float64(day) / float64(measuredFor)), measuredFor.Round(time.Second)
}

// pruneMargin allows for the precision of the target's clock, and for the last writes of an earlier leader.
const pruneMargin = time.Minute

// startPruning removes what has expired, and checks that the target still has what the next moments will need.
func (f *follower) startPruning(ctx context.Context, now time.Time) {
	interval := pruneInterval(f.plan.KeepContinuous)
	f.pruning.nextAt = earliest(cmp.Or(f.pruning.nextAt, now.Add(min(interval, 5*time.Minute))), now.Add(interval))
	if !f.pruning.isDue(now) || isRestoring(f.View()) {
		return
	}
	f.pruning.since = now
	request := MomentPruning{History: f.history.Name(), Spare: pruneMargin}
	use := func(repository string, snapshots ...string) {
		for _, snapshot := range snapshots {
			if need := (moments.Need{Repository: repository, Snapshot: snapshot}); !slices.Contains(request.InUse, need) {
				request.InUse = append(request.InUse, need)
			}
		}
	}
	use(moments.StateRepository, f.state.id)
	for name, v := range f.observed.moment.Volumes {
		use(name, v.Snapshot)
	}
	busySince := cmp.Or(f.recording.since, now)
	if len(f.queue) > 0 {
		busySince = earliest(busySince, f.queue[0].backup.oldestData())
	}
	for name, c := range f.chains {
		use(name, c.head, c.nextBase, c.data.Snapshot)
		busySince = earliest(busySince, earliest(cmp.Or(c.reading.since, now), cmp.Or(c.basing.since, now)))
	}
	for _, need := range f.observed.moment.Earlier {
		if need.Until.After(f.stored.At) { // A moment in the queue needs it.
			use(need.Repository, need.Snapshot)
		}
	}
	request.Spare += now.Sub(busySince)
	archive := f.archive
	f.inBackground(ctx, func() func() {
		done, err := archive.PruneMoments(ctx, request)
		return func() { f.endPruning(done, err, interval) }
	})
}

func (f *follower) endPruning(done MomentsPruned, err error, interval time.Duration) {
	f.pruning = attempts{nextAt: f.Now().Add(interval)}
	f.pruneProblem = ""
	if err != nil {
		f.pruneProblem = "old moments were not removed: " + bounded([]string{err.Error()})[0]
	}
	for _, name := range done.Lost {
		f.pruneProblem = "the target has lost data of " + name + ", so earlier moments may be damaged: check the target's disk and its rules for expiry"
		if c := f.chains[name]; c != nil {
			c.needsBase = true
		}
		if name == moments.StateRepository {
			f.state, f.observed.digest = savedState{}, stateDigest{}
		}
	}
}

// maxRecordingFailures is the number of failures after which the target is opened again. It may have been mounted again.
const maxRecordingFailures = 30

func (f *follower) mustReopen() bool { return f.recording.failures >= maxRecordingFailures }

// isRestoring reports whether a restore may be reading from a target.
func isRestoring(v *store.View) bool {
	isRestored := func(vol *api.Volume) bool { return vol.Operation != nil && vol.Operation.Kind == api.OperationRestore }
	isRunning := func(r *api.Restore) bool { return r.Status.Phase != api.RestoreEnded }
	return countIf(v.Restores.All(), isRunning)+countIf(v.Volumes.All(), isRestored) > 0
}
