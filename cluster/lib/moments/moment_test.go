package moments

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func second(n int) time.Time { return time.Date(2027, 1, 5, 14, 0, n, 0, time.UTC) }

func TestFollowKeepsWhatTheSpanNeeds(t *testing.T) {
	var last Moment
	add := func(at int, state, base, snapshot string, want ...Need) {
		t.Helper()
		m := Moment{At: second(at), State: state, Volumes: map[string]Volume{"db": {Snapshot: snapshot, Base: base}}}
		m.Timeline.Span = time.Minute
		m = m.Follow(last)
		if !m.Previous.Equal(last.At) || !m.Timeline.Until.Equal(m.At) || !m.Timeline.Since.Equal(second(max(at-60, 0))) {
			t.Errorf("moment %d follows %s, and has the timeline %+v", at, m.Previous, m.Timeline)
		}
		if len(want)+len(m.Earlier) > 0 && !cmp.Equal(want, m.Earlier) {
			t.Errorf("moment %d keeps %+v, want %+v", at, m.Earlier, want)
		}
		last = m
	}
	oldState := Need{Repository: StateRepository, Snapshot: "state1", Until: second(20)}
	oldChain := Need{Repository: "db", Snapshot: "a3", Until: second(30)}
	add(0, "state1", "a", "a1")
	add(10, "state1", "a", "a2") // A snapshot includes the earlier ones of its base.
	add(20, "state2", "a", "a3", oldState)
	add(30, "state2", "b", "b1", oldState, oldChain)
	add(79, "state2", "b", "b2", oldState, oldChain) // The moment of second 10 still stands for second 19.
	add(80, "state2", "b", "b3", oldChain)
	add(90, "state2", "b", "b4")
}

func TestFollowDropsOldGapsAndDeployments(t *testing.T) {
	last := Moment{At: second(90), Timeline: api.Timeline{Since: second(0)}}
	gaps := []api.TimelineGap{{From: second(1), To: second(40)}, {From: second(2)}, {From: second(30), To: second(41)}}
	deployments := []api.TimelineDeployment{{At: second(39)}, {At: second(40)}}
	m := Moment{At: second(100), Timeline: api.Timeline{Span: time.Minute, Gaps: gaps, Deployments: deployments}}.Follow(last)
	want := api.Timeline{Since: second(40), Until: second(100), Span: time.Minute, Gaps: gaps[1:], Deployments: deployments[1:]}
	if diff := cmp.Diff(want, m.Timeline); diff != "" {
		t.Error(diff)
	}

	longer := Moment{At: second(110), Timeline: api.Timeline{Span: time.Hour}}.Follow(m)
	if !longer.Timeline.Since.Equal(second(40)) {
		t.Errorf("a longer span brings back the expired time since %s", longer.Timeline.Since)
	}
}
