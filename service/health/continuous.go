package health

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
)

// This file evaluates the status of a continuous backup.

// briefGap is how long a gap may last before it needs attention. A restart of a node causes a shorter one.
const briefGap = time.Minute

// ContinuousProblem is something that is wrong with a continuous backup now.
type ContinuousProblem struct {
	// State continues the words "the continuous backup". Why is the cause, if it is known.
	State, Why string
	// Gap is the open gap, or nil for another problem.
	Gap *api.TimelineGap
	// IsStale is set if no leader works on the backup, and IsBrief for a gap that has only just begun.
	IsStale, IsBrief bool
}

func (p ContinuousProblem) String() string {
	return strings.TrimSuffix("the continuous backup "+p.State+": "+p.Why, ": ")
}

// ContinuousProblems returns the problems of a continuous backup, the most important one first. s may be nil.
func ContinuousProblems(s *api.ContinuousStatus, now time.Time) (all []ContinuousProblem) {
	if s == nil {
		return nil
	}
	if s.IsStale(now) {
		why := "no manager has worked on it since " + s.CheckedAt.UTC().Format(moments.TimeFormat)
		all = append(all, ContinuousProblem{State: "is not running", Why: why, IsStale: true})
	}
	for _, g := range s.Timeline.OpenGaps() {
		if !g.IsFirstCopy {
			state := "has a gap" + forData(g) + " since " + g.From.UTC().Format(moments.TimeFormat)
			all = append(all, ContinuousProblem{State: state, Why: g.Why, Gap: &g, IsBrief: now.Sub(g.From) < briefGap})
		}
	}
	if s.Problem != "" {
		all = append(all, ContinuousProblem{State: "has a problem", Why: s.Problem})
	}
	return all
}

// forData names the data of a gap, or returns "" if the gap affects everything.
func forData(g api.TimelineGap) string {
	if len(g.Volumes) == 0 {
		return ""
	}
	return " for " + strings.Join(g.Volumes, ", ")
}

// DescribeContinuous says how often a continuous backup stores changes, and how long it keeps them.
func DescribeContinuous(t api.Timeline) string {
	return "Changes are stored every " + api.MomentEvery.String() + ", and each moment can be restored for " + format.Interval(t.Span) + "."
}

// DescribeSlow states the real interval of a volume in a continuous backup.
func DescribeSlow(s api.SlowData) string {
	return strings.TrimSuffix("the changes of volume "+s.Volume+" are stored only every "+s.Interval.String()+": "+s.Why, ": ")
}

// StoredUntil returns the time up to which a target has the writes to a volume, or the zero time if it has none.
// isContinuous is true if that time is from a continuous backup.
func StoredUntil(t *api.FullBackupTarget, v *api.VolumeStatus, now time.Time) (until time.Time, isContinuous bool) {
	scheduled, s := t.Data[v.Name], t.Continuous
	if s == nil || s.Timeline.Until.IsZero() || !isInContinuousBackups(v) {
		return scheduled, false
	}
	accuracy := api.MomentAccuracy
	if i := slices.IndexFunc(s.Slow, func(slow api.SlowData) bool { return slow.Volume == v.Name }); i >= 0 {
		accuracy += s.Slow[i].Interval
	}
	// The leader reports a gap at once, but good news only once a minute. So a recent status holds up to now.
	until = now.Add(-accuracy)
	if s.IsStale(now) {
		until = s.CheckedAt.Add(-accuracy)
	}
	for _, g := range s.Timeline.OpenGaps() {
		if !g.AffectsVolume(v.Name) {
			continue
		}
		last := g.From.Add(-accuracy)
		if g.IsFirstCopy || !last.After(s.Timeline.Since) {
			return scheduled, false // No moment has the volume.
		}
		if last.Before(until) {
			until = last
		}
	}
	return slices.MaxFunc([]time.Time{until, scheduled}, time.Time.Compare), true
}

func isInContinuousBackups(v *api.VolumeStatus) bool {
	settings, _ := api.ReadVolumeSettings(v.Labels) // An invalid label has its default.
	withoutData := []string{string(api.VolumeShared), string(api.VolumeRemoving), string(api.VolumeLocating), api.VolumeStateAwaited}
	return v.Node != "" && !v.PerNode && !settings.NoBackup && !slices.Contains(withoutData, v.State)
}
