package cron

import (
	"strings"
	"testing"
)

// TestRobfig tests schedules that robfig/cron 3.0.1 interprets differently from shoal, or that only
// robfig/cron accepts. The expected times are those that robfig/cron returns.
func TestRobfig(t *testing.T) {
	const after = "2026-01-01 00:00:00 UTC" // a Thursday
	for _, tt := range []struct{ schedule, want, own string }{
		{"0 3 */2 * 1", "2026-01-01 03:00:00 UTC, 2026-01-03 03:00:00 UTC, 2026-01-05 03:00:00 UTC, 2026-01-07 03:00:00 UTC, 2026-01-09 03:00:00 UTC, 2026-01-11 03:00:00 UTC, 2026-01-12 03:00:00 UTC", "2026-01-05 03:00:00 UTC, 2026-01-19 03:00:00 UTC"},
		{"0 3 1 * */3", "2026-01-01 03:00:00 UTC, 2026-01-03 03:00:00 UTC, 2026-01-04 03:00:00 UTC", "2026-02-01 03:00:00 UTC, 2026-03-01 03:00:00 UTC"},
		{"0 3 */1 * 1", "2026-01-05 03:00:00 UTC, 2026-01-12 03:00:00 UTC", "2026-01-05 03:00:00 UTC"},
		{"0 3 13,* * 1", "2026-01-05 03:00:00 UTC, 2026-01-12 03:00:00 UTC", "2026-01-01 03:00:00 UTC"},
		{"0 3 ? * 1", "2026-01-05 03:00:00 UTC, 2026-01-12 03:00:00 UTC", "2026-01-05 03:00:00 UTC"},
		{"*/90 * * * *", "2026-01-01 01:00:00 UTC, 2026-01-01 02:00:00 UTC", "error: minute"},
		{"59/2000000000 0 * * *", "2026-01-01 00:59:00 UTC, 2026-01-02 00:59:00 UTC", "error: minute"},
		{"? 4 * ? ?", "2026-01-01 04:00:00 UTC, 2026-01-01 04:01:00 UTC", "error: minute"},
		{"+5 4,,6, * * *", "2026-01-01 04:05:00 UTC, 2026-01-01 06:05:00 UTC", "error: minute"},
		{"0 *-5 * * *", "2026-01-01 01:00:00 UTC, 2026-01-01 02:00:00 UTC", "error: hour"},
		{"@every 10ms", "2026-01-01 00:00:01 UTC, 2026-01-01 00:00:02 UTC", "error: at least a second"},
		{"TZ= 0 3 * * *", "2026-01-01 03:00:00 UTC", "error: has no time zone"},
		{"CRON_TZ=Local 0 3 * * *", "2026-01-01 03:00:00 UTC", "error: is not known"},
		{", * * * *", "error: minute", "error: minute"},
		{"* * * * * * *", "error: the schedule has 7 fields", "error: the schedule has 7 fields"},
	} {
		for i, want := range []string{tt.want, tt.own} {
			s, err := []func(text, zone string) (*Schedule, error){ParseRobfig, Parse}[i](tt.schedule, "")
			if problem, refused := strings.CutPrefix(want, "error: "); refused {
				if err == nil || !strings.Contains(err.Error(), problem) {
					t.Errorf("%s: %v, want %q", tt.schedule, err, problem)
				}
				continue
			}
			if err != nil {
				t.Errorf("%s: %v", tt.schedule, err)
				continue
			}
			if got := times(t, s, after, strings.Count(want, ",")+1); got != want {
				t.Errorf("%s:\ngot  %s\nwant %s", tt.schedule, got, want)
			}
		}
	}
	if s, err := ParseRobfig("TZ=Local 0 3 * * *", "Asia/Tokyo"); err != nil || s.zone.String() != "Asia/Tokyo" {
		t.Errorf("local time is that of the label: %v", err)
	}
}

// TestRobfigToo checks that ParseRobfig also accepts shoal's own cron syntax, so that schedules that shoal
// previously accepted in the swarm-cronjob label keep working.
func TestRobfigToo(t *testing.T) {
	for _, text := range []string{"0 0 * * 7", "0 0 * * fri-sun", "@Daily", "@every  90m", "TZ=Europe/Berlin 0 3 * * *"} {
		if _, err := ParseRobfig(text, ""); err != nil {
			t.Error(err)
		}
	}
}
