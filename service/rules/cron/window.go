package cron

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Window is a time span that repeats on some days of each week.
type Window struct {
	opens, closes *Schedule
}

// ParseWindow parses "[DAYS] HH:MM-HH:MM [ZONE]". DAYS is a cron field, such as "Sat,Sun" or "Mon-Fri", and names the
// days on which the window opens. The defaults are every day and UTC.
func ParseWindow(text string) (Window, error) {
	fields := strings.Fields(text)
	if slices.IndexFunc(fields, func(field string) bool { return strings.Contains(field, ":") }) == 0 {
		fields = slices.Insert(fields, 0, "*")
	}
	if len(fields) == 2 {
		fields = append(fields, "UTC")
	}
	if len(fields) != 3 || !strings.Contains(fields[1], "-") {
		return Window{}, errors.New(`must be "[DAYS] HH:MM-HH:MM [ZONE]", such as "Sat,Sun 02:00-05:00 Europe/Berlin"`)
	}
	days, zone := fields[0], fields[2]
	from, until, _ := strings.Cut(fields[1], "-")
	opens, err := atTimeOfDay(from, days, zone)
	if err != nil {
		return Window{}, err
	}
	closes, err := atTimeOfDay(until, "*", zone)
	return Window{opens: opens, closes: closes}, err
}

func atTimeOfDay(clock, days, zone string) (*Schedule, error) {
	at, err := time.Parse("15:04", clock)
	if err != nil {
		return nil, fmt.Errorf("%q is not a time from 00:00 to 23:59", clock)
	}
	return Parse(fmt.Sprintf("%d %d * * %s", at.Minute(), at.Hour(), days), zone)
}

// OpenSince returns when the window opened, if it is open now. A window whose times are equal lasts a whole day.
func (w Window) OpenSince(now time.Time) (opened time.Time, isOpen bool) {
	opened = w.opens.Last(now.Add(-48*time.Hour), now)
	if opened.IsZero() {
		return opened, false
	}
	after := opened
	if isWholeDay := w.opens.hour == w.closes.hour && w.opens.minute == w.closes.minute; !isWholeDay {
		// If daylight saving time skips both times, the window closes at the moment at which it opens.
		after = opened.Add(-time.Minute)
	}
	return opened, now.Before(w.closes.Next(after))
}
