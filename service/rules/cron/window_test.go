package cron

import (
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	for _, c := range []struct {
		window, at string
		open       bool
	}{
		{"02:00-05:00", "2026-01-03 02:00", true},
		{"02:00-05:00", "2026-01-03 01:59", false},
		{"02:00-05:00", "2026-01-03 05:00", false},
		{"Sat 23:00-01:00", "2026-01-04 00:30", true},
		{"Sat 23:00-01:00", "2026-01-03 00:30", false},
		{"Mon-Fri 02:00-05:00", "2026-01-03 03:00", false},
		{"Sat,Sun 02:00-05:00 Europe/Berlin", "2026-01-03 01:30", true},
		{"02:00-05:00 Europe/Berlin", "2026-07-03 03:30", false},
		{"Sat 00:00-00:00", "2026-01-03 23:59", true},
		{"Sat 00:00-00:00", "2026-01-04 00:00", false},
		{"02:00-02:30 Europe/Berlin", "2026-03-29 12:00", false}, // The clock skips the whole window.
		{"02:00-03:00 Europe/Berlin", "2026-03-29 12:00", false},
		{"02:00-02:30 Europe/Berlin", "2026-10-25 12:00", false}, // The clock repeats it.
	} {
		window, err := ParseWindow(c.window)
		if err != nil {
			t.Fatal(err)
		}
		now, err := time.Parse("2006-01-02 15:04", c.at)
		if _, open := window.OpenSince(now); err != nil || open != c.open {
			t.Errorf("%q at %s UTC: open is %t; %v", c.window, c.at, open, err)
		}
	}
	for _, text := range []string{"", "Sat", "02:00", "02:00-25:00", "Day 02:00-03:00", "02:00-03:00 Mars", "Sat Sun 02:00-03:00"} {
		if _, err := ParseWindow(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
