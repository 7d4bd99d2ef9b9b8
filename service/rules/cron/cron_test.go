package cron

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

const layout = "2006-01-02 15:04:05 MST"

// times returns the next count activation times of a cron schedule after the given time.
func times(t *testing.T, s *Schedule, after string, count int) string {
	t.Helper()
	at, err := time.Parse(layout, after)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for range count {
		if at = s.Next(at); !at.IsZero() {
			got = append(got, at.In(s.zone).Format(layout))
		}
	}
	return strings.Join(got, ", ")
}

func TestNext(t *testing.T) {
	for _, tt := range []struct{ schedule, after, want string }{
		{"*/15 * * * *", "2026-01-01 10:07:00 UTC", "2026-01-01 10:15:00 UTC, 2026-01-01 10:30:00 UTC, 2026-01-01 10:45:00 UTC, 2026-01-01 11:00:00 UTC"},
		{"30 10 * * * *", "2026-01-01 10:10:30 UTC", "2026-01-01 11:10:30 UTC"},
		{"0 9 * * mon-fri", "2026-01-02 09:00:00 UTC", "2026-01-05 09:00:00 UTC"},
		{"0 9 * Feb,mar 7", "2026-01-02 09:00:00 UTC", "2026-02-01 09:00:00 UTC"},
		{"0 0 13 * fri", "2026-02-07 00:00:00 UTC", "2026-02-13 00:00:00 UTC, 2026-02-20 00:00:00 UTC"},
		{"0 0 */2 * fri", "2026-02-07 00:00:00 UTC", "2026-02-13 00:00:00 UTC, 2026-02-27 00:00:00 UTC"},
		{"0 0 * * fri-sun", "2026-02-13 00:00:00 UTC", "2026-02-14 00:00:00 UTC, 2026-02-15 00:00:00 UTC, 2026-02-20 00:00:00 UTC"},
		{"0 0 29 2 *", "2026-01-01 00:00:00 UTC", "2028-02-29 00:00:00 UTC, 2032-02-29 00:00:00 UTC"},
		{"0 0 29 2 *", "2096-03-01 00:00:00 UTC", "2104-02-29 00:00:00 UTC"},
		{"0 0 31 2 *", "2026-01-01 00:00:00 UTC", ""},
		{"*/60 */24 1 */12 *", "2026-01-01 00:00:00 UTC", "2027-01-01 00:00:00 UTC, 2028-01-01 00:00:00 UTC"},
		{"@monthly", "2026-12-20 00:00:00 UTC", "2027-01-01 00:00:00 UTC"},
		{"@every 90m", "2026-12-20 00:00:00 UTC", "2026-12-20 01:30:00 UTC, 2026-12-20 03:00:00 UTC"},
		{"CRON_TZ=Asia/Tokyo 0 6 * * *", "2026-01-01 00:00:00 UTC", "2026-01-02 06:00:00 JST"},
		// Daylight saving time begins, and the clock skips the hour from 02:00 to 03:00.
		{"TZ=Europe/Berlin 30 2 * * *", "2026-03-28 12:00:00 UTC", "2026-03-29 03:00:00 CEST, 2026-03-30 02:30:00 CEST"},
		{"TZ=Europe/Berlin */20 2,3 * * *", "2026-03-28 12:00:00 UTC", "2026-03-29 03:00:00 CEST, 2026-03-29 03:20:00 CEST"},
		{"TZ=Europe/Berlin 30 * * * *", "2026-03-29 00:00:00 UTC", "2026-03-29 01:30:00 CET, 2026-03-29 03:30:00 CEST"},
		{"TZ=America/Sao_Paulo @daily", "2018-11-03 12:00:00 UTC", "2018-11-04 01:00:00 -02, 2018-11-05 00:00:00 -02"},
		// Daylight saving time ends, and the hour from 02:00 to 03:00 occurs twice.
		{"TZ=Europe/Berlin 30 2 * * *", "2026-10-24 12:00:00 UTC", "2026-10-25 02:30:00 CEST, 2026-10-26 02:30:00 CET"},
		{"TZ=Europe/Berlin 0 2,3 * * *", "2026-10-24 12:00:00 UTC", "2026-10-25 02:00:00 CEST, 2026-10-25 03:00:00 CET"},
		{"TZ=Europe/Berlin 30 * * * *", "2026-10-25 00:00:00 UTC", "2026-10-25 02:30:00 CEST, 2026-10-25 02:30:00 CET, 2026-10-25 03:30:00 CET"},
		{"TZ=Australia/Lord_Howe 45 1 * * *", "2026-04-04 00:00:00 UTC", "2026-04-05 01:45:00 +11, 2026-04-06 01:45:00 +1030"},
	} {
		s, err := Parse(tt.schedule, "")
		if err != nil {
			t.Errorf("%s: %v", tt.schedule, err)
			continue
		}
		if got := times(t, s, tt.after, strings.Count(tt.want, ",")+1); got != tt.want {
			t.Errorf("%s after %s:\ngot  %s\nwant %s", tt.schedule, tt.after, got, tt.want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, tt := range []struct{ schedule, zone, want string }{
		{"", "", "the schedule has 0 fields"},
		{"5 * * *", "", "the schedule has 4 fields: it needs five"},
		{"60 * * * *", "", `minute "60": "60" must be 0 to 59, as in "*/15"`},
		{"0 25-26 * * *", "", `hour "25-26": "25" must be 0 to 23`},
		{"0 22-2 * * *", "", "write two ranges"},
		{"0 0 L * *", "", `day of month "L"`},
		{"0 0 * foo *", "", `month "foo": "foo" must be jan to dec, or 1 to 12, as in "jan-mar"`},
		{"0 0 * * 8", "", `day of week "8": "8" must be 0 to 7, or sun to sat`},
		{"0 0 * * mon-fry", "", `day of week "mon-fry": "fry" must be sun to sat, or 0 to 7, as in "mon-fri"`},
		{"0 0 * * ,", "", "day of week"},
		{"*/0 * * * *", "", `the step "0" must be a number of at least 1`},
		{"*/90 * * * *", "", `minute "*/90": the step 90 is larger than the field's 60 values: write @every 90m instead of the schedule, or use a smaller step, as in "*/15"`},
		{"0 0-20/300 * * *", "", "@every 300h"},
		{"0 0 */45 * *", "", "the step 45 is longer than the 31 values, as in"},
		{"? * * * *", "", "minute"},
		{"+5 * * * *", "", "minute"},
		{"@reboot", "", `"@reboot" is not known`},
		{"@every 5", "", `as in "@every 1h30m"`},
		{"@every 10ms", "", "at least a second"},
		{"CRON_TZ=Europe/Berln 0 0 * * *", "", `time zone "Europe/Berln" is not known`},
		{"@daily", "Local", "is not known"},
		{"@daily", "../../etc/passwd", "is not known"},
		{"TZ=UTC @daily", "Europe/Berlin", "given twice"},
		{"TZ= @daily", "", "has no time zone"},
	} {
		if _, err := Parse(tt.schedule, tt.zone); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: %v, want %q", tt.schedule, err, tt.want)
		}
	}
}

// TestLast compares the result of Last with stepping through the schedule one activation at a time, around
// both daylight saving time changes.
func TestLast(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	for range 60 {
		text := strings.Join([]string{
			pick("*", "0", "*/7", "5,50"), pick("*", "2", "1-3", "*/5"), pick("*", "*", "25-31"), pick("*", "3,10"), pick("*", "sun", "1-5"),
		}, " ")
		s, err := Parse(text, pick("Europe/Berlin", "America/New_York", "UTC"))
		if err != nil {
			t.Fatal(err)
		}
		after := time.Date(2026, time.Month(pick("\x03", "\x0a")[0]), 20+r.IntN(8), r.IntN(24), r.IntN(60), r.IntN(60), 0, time.UTC)
		until := after.Add(time.Duration(r.IntN(5*24*3600)) * time.Second)
		var want time.Time
		for at := s.Next(after); !at.IsZero() && !at.After(until); at = s.Next(at) {
			if !at.After(want) {
				t.Fatalf("%s: %s follows %s", text, at, want)
			}
			want = at
		}
		if got := s.Last(after, until); !got.Equal(want) {
			t.Errorf("%s in %s from %s to %s: %s, want %s", text, s.zone, after, until, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"*/15 * * * *", "TZ=Europe/Berlin 0 0 1,15 jan-mar/2 fri-sun", "@every 1h", "0 0 31 2 *", "7/3 1-5/2 ? * 7"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, "")
		if err != nil {
			return
		}
		at := time.Date(2026, 3, 28, 22, 0, 0, 0, time.UTC)
		for range 3 {
			next := s.Next(at)
			if next.IsZero() {
				return
			}
			if !next.After(at) {
				t.Fatalf("%q: %s does not follow %s", text, next, at)
			}
			at = next
		}
	})
}
