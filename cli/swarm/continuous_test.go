package swarm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestContinuousStep(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		gap         *api.TimelineGap
		measuredFor time.Duration
		step, err   string
	}{
		{gap: &api.TimelineGap{From: now.Add(-time.Hour), IsFirstCopy: true, Why: "first copy"}, step: "storing the first moment"},
		{gap: &api.TimelineGap{From: now}, measuredFor: time.Minute, step: "storing the first moment"},
		{gap: &api.TimelineGap{From: now, Why: "no space"}, err: "no space"},
		{gap: &api.TimelineGap{From: now.Add(-time.Hour)}, err: "has a gap"},
		{step: "measuring the changes"},
		{measuredFor: time.Minute},
	} {
		s := &api.ContinuousStatus{CheckedAt: now, MeasuredFor: c.measuredFor, Timeline: api.Timeline{Until: now}}
		if c.gap != nil {
			s.Timeline.Gaps = []api.TimelineGap{*c.gap}
		}
		step, err := continuousStep(s)
		if step != c.step || (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%+v: got %q and %v", c, step, err)
		}
	}
}

func TestRestoreKeepsTheNotesOfItsPlan(t *testing.T) {
	if got := withNotes([]string{"history", "both"}, []string{"both", "later"}); !slices.Equal(got, []string{"history", "both", "later"}) {
		t.Errorf("got %q", got)
	}
}
