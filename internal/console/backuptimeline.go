package console

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// timeline is a continuous backup prepared for display.
type timeline struct {
	Summary string
	Notes   []string
	// Entries has the newest entry first, because recent deployments matter most.
	Entries           []health.TimelineEntry
	Gaps, Deployments []timelineMark
}

// timelineMark is a part of the drawing of a timeline, in thousandths of its width.
type timelineMark struct{ X, Width int }

// minMarkWidth keeps a deployment or a short gap visible.
const minMarkWidth = 3

func newTimeline(s *api.ContinuousStatus, now time.Time) *timeline {
	t := &timeline{Summary: health.DescribeContinuous(s.Timeline), Entries: health.TimelineEntries(s.Timeline)}
	slices.Reverse(t.Entries)
	if s.MeasuredFor > 0 {
		t.Summary += " A day of changes takes about " + size(float64(s.BytesPerDay)) + "."
	}
	for _, slow := range s.Slow {
		t.Notes = append(t.Notes, health.DescribeSlow(slow))
	}
	const width = 1000
	position := func(at time.Time) int {
		share := float64(at.Sub(s.Timeline.Since)) / float64(max(now.Sub(s.Timeline.Since), time.Second))
		return int(width * min(max(share, 0), 1))
	}
	mark := func(from, to time.Time) timelineMark {
		x := min(position(from), width-minMarkWidth)
		return timelineMark{X: x, Width: max(position(to)-x, minMarkWidth)}
	}
	for _, g := range s.Timeline.Gaps {
		if g.To.IsZero() {
			g.To = now
		}
		t.Gaps = append(t.Gaps, mark(g.From, g.To))
	}
	for _, d := range s.Timeline.Deployments {
		t.Deployments = append(t.Deployments, mark(d.At, d.At))
	}
	return t
}
