package health

import (
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func afterNoon(seconds float64) time.Time {
	return time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC).Add(time.Duration(seconds * float64(time.Second)))
}

func TestTimelineEntriesSelectWhatTheyDescribe(t *testing.T) {
	var got []string
	for _, e := range TimelineEntries(api.Timeline{
		Since: afterNoon(0.2), Until: afterNoon(50.1),
		Gaps: []api.TimelineGap{{Volumes: []string{"db"}, Stacks: []string{"shop"}, From: afterNoon(20), To: afterNoon(30.1), Why: "full"}},
		Deployments: []api.TimelineDeployment{
			{Stack: "shop", Release: 11, At: afterNoon(0.5)},
			{Stack: "shop", Release: 12, At: afterNoon(10.9)},
			{Stack: "shop", Release: 13, At: afterNoon(25)},
			{Stack: "blog", Release: 2, At: afterNoon(26)},
		},
	}) {
		got = append(got, e.At.Format("05 ")+e.Event)
	}
	want := []string{
		"01 start of the timeline", "10 just before release 12 of shop", "19 a gap for db begins: full", "25 just before release 13 of shop (in a gap)",
		"26 just before release 2 of blog", "31 the gap for db has ended", "51 newest known moment",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStoredUntil(t *testing.T) {
	type status = api.ContinuousStatus
	gap := func(g api.TimelineGap) func(*status, *api.VolumeStatus) {
		return func(s *status, _ *api.VolumeStatus) { s.Timeline.Gaps = []api.TimelineGap{g} }
	}
	for name, c := range map[string]struct {
		change func(*status, *api.VolumeStatus)
		want   float64
	}{
		"up to date":     {func(*status, *api.VolumeStatus) {}, 985},
		"stale":          {func(s *status, _ *api.VolumeStatus) { s.CheckedAt = afterNoon(500) }, 485},
		"no moment":      {func(s *status, _ *api.VolumeStatus) { s.Timeline = api.Timeline{} }, -100},
		"slow":           {func(s *status, _ *api.VolumeStatus) { s.Slow = []api.SlowData{{Volume: "db", Interval: time.Minute}} }, 925},
		"left out":       {func(_ *status, v *api.VolumeStatus) { v.Labels = map[string]string{api.BackupLabel: "false"} }, -100},
		"gap for all":    {gap(api.TimelineGap{From: afterNoon(300)}), 285},
		"ended gap":      {gap(api.TimelineGap{From: afterNoon(300), To: afterNoon(400)}), 985},
		"gap of another": {gap(api.TimelineGap{From: afterNoon(300), Volumes: []string{"other"}}), 985},
		"first copy":     {gap(api.TimelineGap{From: afterNoon(300), Volumes: []string{"db"}, IsFirstCopy: true}), -100},
		"never stored":   {gap(api.TimelineGap{From: afterNoon(0), Volumes: []string{"db"}}), -100},
	} {
		s := &status{CheckedAt: afterNoon(950), Timeline: api.Timeline{Since: afterNoon(0), Until: afterNoon(200)}}
		v := &api.VolumeStatus{Name: "db", Node: "h1", State: "ready"}
		c.change(s, v)
		target := &api.FullBackupTarget{Continuous: s, Data: map[string]time.Time{"db": afterNoon(-100)}}
		if got, isContinuous := StoredUntil(target, v, afterNoon(1000)); !got.Equal(afterNoon(c.want)) || isContinuous != (c.want > 0) {
			t.Errorf("%s: got %v and %t, want %v", name, got, isContinuous, afterNoon(c.want))
		}
	}
}
