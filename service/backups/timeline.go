package backups

import (
	"cmp"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file computes the timeline of a continuous backup. Its functions are pure.

// maxGaps and maxDeployments limit a timeline, which each moment and the cluster's state have.
const maxGaps, maxDeployments = 100, 200

// whyLate is the cause of a gap for which no error is known. A request to a target is retried for minutes before it fails.
const whyLate = "a node or the target was slow, or did not answer"

// appCoverage says how well a moment covers an application. It has no volumes if it is about the cluster's state.
type appCoverage struct {
	volumes, stacks []string
	// uncoveredFrom is the first time for which the stored moments do not stand.
	uncoveredFrom time.Time
	// hasChanged is set if the moment has other data than the last stored moment.
	hasChanged bool
	// isBehind is set if the moment does not have the application as it is. why is the cause, if one is known.
	isBehind    bool
	why         string
	isFirstCopy bool
}

func (c appCoverage) continues(g api.TimelineGap) bool {
	isShared := func(name string) bool { return slices.Contains(c.volumes, name) }
	return g.To.IsZero() && (len(c.volumes)+len(g.Volumes) == 0 || slices.ContainsFunc(g.Volumes, isShared))
}

// nextGaps returns the gaps of a timeline after a moment at a time.
func nextGaps(before []api.TimelineGap, apps []appCoverage, at time.Time) []api.TimelineGap {
	gaps := slices.Clone(before)
	var added []api.TimelineGap
	for _, app := range apps {
		gap := api.TimelineGap{Volumes: app.volumes, Stacks: app.stacks, From: earliest(app.uncoveredFrom, at), Why: app.why}
		gap.IsFirstCopy = app.isFirstCopy
		wasOpen := false
		for _, open := range before {
			if app.continues(open) {
				wasOpen = true
				gap.From = earliest(gap.From, open.From)
				gap.Why = cmp.Or(gap.Why, open.Why)
				gap.IsFirstCopy = gap.IsFirstCopy || open.IsFirstCopy && !app.isBehind
			}
		}
		gap.Why = cmp.Or(gap.Why, whyLate)
		gaps = slices.DeleteFunc(gaps, app.continues)
		// The time of a moment is rounded up to a millisecond, which is no gap.
		isLate := app.hasChanged && at.Sub(gap.From) > time.Millisecond
		switch {
		case app.isBehind:
			added = append(added, gap)
		case isLate, wasOpen && gap.From.Before(at):
			gap.To = at
			added = append(added, gap)
		}
	}
	for i, g := range gaps {
		gaps[i].To = cmp.Or(g.To, at) // The application of a gap that is still open was removed.
	}
	gaps = append(gaps, added...)
	slices.SortStableFunc(gaps, func(a, b api.TimelineGap) int { return a.From.Compare(b.From) })
	return limitGaps(gaps)
}

// limitGaps merges the oldest gaps that have ended, so that no gap is forgotten.
func limitGaps(gaps []api.TimelineGap) []api.TimelineGap {
	hasEnded := func(g api.TimelineGap) bool { return !g.To.IsZero() }
	for countIf(slices.Values(gaps), hasEnded) > maxGaps {
		i := slices.IndexFunc(gaps, hasEnded)
		j := i + 1 + slices.IndexFunc(gaps[i+1:], hasEnded)
		a, b := gaps[i], gaps[j]
		merged := api.TimelineGap{From: a.From, To: latest(a.To, b.To), Why: "many short gaps"}
		if len(a.Volumes) > 0 && len(b.Volumes) > 0 {
			merged.Volumes = union(a.Volumes, b.Volumes)
			merged.Stacks = union(a.Stacks, b.Stacks)
		}
		gaps[i] = merged
		gaps = slices.Delete(gaps, j, j+1)
	}
	return gaps
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// haveSameOpenGaps reports whether two timelines are behind with the same data, for the same causes.
func haveSameOpenGaps(a, b api.Timeline) bool {
	return slices.EqualFunc(a.OpenGaps(), b.OpenGaps(), func(a, b api.TimelineGap) bool {
		return slices.Equal(a.Volumes, b.Volumes) && a.IsFirstCopy == b.IsFirstCopy && a.Why == b.Why
	})
}

// nextDeployments adds the releases of a state to the deployments of a timeline. The state may have forgotten older releases.
func nextDeployments(before []api.TimelineDeployment, v *store.View) []api.TimelineDeployment {
	all := slices.Clone(before)
	for _, stack := range stacksOf(v) {
		for _, r := range releases.Of(v, stack) {
			all = append(all, api.TimelineDeployment{Stack: stack, Release: r.Number, At: r.Time.UTC()})
		}
	}
	compare := func(a, b api.TimelineDeployment) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Stack, b.Stack), cmp.Compare(a.Release, b.Release))
	}
	slices.SortFunc(all, compare)
	all = slices.CompactFunc(all, func(a, b api.TimelineDeployment) bool { return compare(a, b) == 0 })
	return all[max(len(all)-maxDeployments, 0):]
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
