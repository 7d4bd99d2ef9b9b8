package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TimelineEntry is one line of the timeline of a continuous backup.
type TimelineEntry struct {
	// At is a whole second in UTC. As the value of --at, it selects what Event describes.
	At    time.Time
	Event string
	IsGap bool
}

// Time returns At as users copy it.
func (e TimelineEntry) Time() string { return e.At.Format(time.DateTime) }

// TimelineEntries returns the ends of a timeline with its gaps and deployments, oldest first.
func TimelineEntries(t api.Timeline) (all []TimelineEntry) {
	if t.Until.IsZero() {
		return nil
	}
	first := roundUp(t.Since)
	add := func(at time.Time, event string, isGap bool) {
		all = append(all, TimelineEntry{At: slices.MaxFunc([]time.Time{at, first}, time.Time.Compare).UTC(), Event: event, IsGap: isGap})
	}
	add(first, "start of the timeline", false)
	for _, g := range t.Gaps {
		event := "a gap" + forData(g) + " begins"
		if g.To.IsZero() {
			event += ", and has not ended"
		}
		add(g.From.Add(-1).Truncate(time.Second), strings.TrimSuffix(event+": "+g.Why, ": "), true)
		if !g.To.IsZero() {
			add(roundUp(g.To), "the gap"+forData(g)+" has ended", false)
		}
	}
	for _, d := range t.Deployments {
		at := d.At.Truncate(time.Second)
		if at.Before(first) {
			continue
		}
		event := fmt.Sprintf("just before release %d of %s", d.Release, d.Stack)
		isInGap := slices.ContainsFunc(t.Gaps, func(g api.TimelineGap) bool { return g.Contains(at) && g.AffectsStack(d.Stack) })
		if isInGap {
			event += " (in a gap)"
		}
		add(at, event, isInGap)
	}
	add(roundUp(t.Until), "newest known moment", false)
	slices.SortStableFunc(all, func(a, b TimelineEntry) int { return a.At.Compare(b.At) })
	return all
}
