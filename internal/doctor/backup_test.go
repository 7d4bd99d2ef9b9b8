package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestContinuousBackup(t *testing.T) {
	now := time.Now()
	for want, change := range map[string]func(*api.ContinuousStatus){
		"covers the last 3 hours": func(*api.ContinuousStatus) {},
		"the first copy":          func(s *api.ContinuousStatus) { s.Timeline.Gaps = []api.TimelineGap{{From: now, IsFirstCopy: true}} },
		"!has a gap for db": func(s *api.ContinuousStatus) {
			s.Timeline.Gaps = []api.TimelineGap{{From: now, Volumes: []string{"db"}}}
		},
		"!is not running": func(s *api.ContinuousStatus) { s.CheckedAt = now.Add(-time.Hour) },
		"!cannot prune":   func(s *api.ContinuousStatus) { s.Problem = "cannot prune" },
		"!db are stored only every 40s: old kernel": func(s *api.ContinuousStatus) {
			s.Slow = []api.SlowData{{Volume: "db", Interval: 40 * time.Second, Why: "old kernel"}}
		},
	} {
		s := &api.ContinuousStatus{CheckedAt: now, Timeline: api.Timeline{Since: now.Add(-3 * time.Hour), Until: now}}
		change(s)
		var got findings
		got.backup(Backup{Targets: []api.FullBackupStatus{{Target: "/b", Continuous: s}}}, now)
		text, isWarning := strings.CutPrefix(want, "!")
		if len(got) == 0 || !strings.Contains(got[0].Text, text) || (got[0].Level == Warn) != isWarning {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
