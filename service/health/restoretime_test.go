package health

import (
	"strings"
	"testing"
	"time"
)

func TestParseAt(t *testing.T) {
	now := time.Date(2026, 5, 17, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2d":                             "2026-05-15 12:00:00",
		"2026-05-01":                     "2026-05-01 23:59:59.999",
		"2026-05-17":                     "2026-05-17 23:59:59.999",
		"2026-05-17 13:30 +02:00":        "2026-05-17 11:30:00",
		"2026-05-01 +02:00":              "2026-05-01 21:59:59.999",
		"2026-05-01 14:30":               "2026-05-01 14:30:00",
		"2026-05-01 4:30Z":               "2026-05-01 04:30:00",
		"2026-05-01 14:30:10 UTC":        "2026-05-01 14:30:10",
		"2026-05-01 14:30 +01:00":        "2026-05-01 13:30:00",
		"2026-05-01 14:30 -0330":         "2026-05-01 18:00:00",
		"2026-05-01T14:30:10.25+02:00":   "2026-05-01 12:30:10.25",
		"2026-05-01 14:30 Europe/Berlin": "2026-05-01 12:30:00",
		"12-3fa9c1d0":                    "12-3fa9c1d0",
		"1777645810250-3fa9c1d0":         "1777645810250-3fa9c1d0",
	} {
		at, got, err := ParseAt(text, now)
		if !at.IsZero() {
			got = at.Format(time.DateTime + ".999")
		}
		if got != want || err != nil {
			t.Errorf("%q is read as %q with the error %v, want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"":                               "must be a time",
		"0":                              "must be a time",
		"yesterday":                      "must be a time",
		"2026-05-01 14":                  "must be a time",
		"-2h":                            "must not be negative",
		"2026-05-01 14:30 CST":           "several time zones",
		"2026-05-01 14:30 Mars/Olympus":  "unknown time zone",
		"2026-02-30 14:30":               "no such date",
		"2026-10-25 02:30 Europe/Berlin": "occurred twice",
		"2026-03-29 02:30 Europe/Berlin": "skipped",
		"2026-05-17 13:30":               "in the future: it is now 2026-05-17 12:00:00 UTC",
		"2026-05-18":                     "in the future",
		"0001-01-01 00:00":               "that old",
	} {
		if _, _, err := ParseAt(text, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q has the error %v, want %q", text, err, want)
		}
	}
}

func TestNameBackupIn(t *testing.T) {
	at, zone := time.UnixMilli(1777645810250), time.FixedZone("", 7200)
	for id, want := range map[string]string{
		"12-3fa9c1d0":            "backup 12-3fa9c1d0 of 2026-05-01 14:30:10 UTC (local time: 2026-05-01 16:30:10 +02:00)",
		"1777645810250-3fa9c1d0": "moment 1777645810250-3fa9c1d0 of 2026-05-01 14:30:11 UTC (local time: 2026-05-01 16:30:11 +02:00)",
	} {
		if got := NameBackupIn(id, at, zone); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
