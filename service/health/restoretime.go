package health

import (
	"errors"
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // The machine may have no zone files.

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// This file reads the value of --at, and writes the times that users copy into it.

var (
	backupID    = lazyregexp.New(`^[0-9]+-[0-9a-f]{8}$`)
	timeAndZone = lazyregexp.New(`^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?)? *(\S*)$`)
	letters     = lazyregexp.New(`^[A-Za-z]+$`)

	errNoTime = errors.New(`must be a time such as "2026-05-17 14:00" (UTC) or "2026-05-17 16:00 +02:00", an age such as 2d, ` +
		`or an ID from "shoal backup ls TARGET"`)
)

// firstYear is earlier than all backups. It keeps out the zero time, which stands for the newest backup.
const firstYear = 2000

// clockTolerance allows for a clock that is behind the clocks of the cluster.
const clockTolerance = time.Minute

// ParseAt reads the value of --at, which is a time, an age, or the ID of a backup or a moment. A time without seconds is
// the start of that minute, and a date is the end of that day.
func ParseAt(text string, now time.Time) (at time.Time, id string, _ error) {
	trimmed := strings.TrimSpace(text)
	if backupID().MatchString(trimmed) {
		return at, trimmed, nil
	}
	age, err := parse.Duration(trimmed)
	switch {
	case err != nil || strings.Trim(trimmed, "+-0") == "":
		at, err = parseTime(trimmed, now)
	case age < 0:
		err = fmt.Errorf("an age must not be negative: write %s for that long ago", strings.TrimPrefix(trimmed, "-"))
	default:
		at = now.Add(-age)
	}
	if err == nil && at.Year() < firstYear {
		err = errors.New("no backup is that old")
	}
	if err != nil {
		return time.Time{}, "", fmt.Errorf("--at %q: %w", text, err)
	}
	return at.UTC(), "", nil
}

func parseTime(text string, now time.Time) (time.Time, error) {
	parts := timeAndZone().FindStringSubmatch(text)
	if parts == nil {
		return time.Time{}, errNoTime
	}
	date, minute, second := parts[1], parts[2], parts[3]
	zone, err := parseZone(parts[4])
	if err != nil {
		return time.Time{}, err
	}
	isDate := minute == ""
	if isDate {
		minute, second = "23:59", ":59.999"
	}
	if second == "" {
		second = ":00"
	}
	clock, err := time.Parse(time.DateTime, date+" "+minute+second)
	if err != nil {
		return time.Time{}, errors.New("there is no such date or time of day")
	}
	at := time.Date(clock.Year(), clock.Month(), clock.Day(), clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), zone)
	if !isDate && !occursOnce(at, clock) {
		return time.Time{}, fmt.Errorf("the clocks in %s were changed, so this time was skipped or occurred twice: use an offset such as +01:00", zone)
	}
	begins := at
	if isDate {
		begins = at.AddDate(0, 0, -1)
	}
	if begins.Sub(now) > clockTolerance {
		// This is usually a local time without its zone. The newest data would have the mistake that the user wants to undo.
		return time.Time{}, fmt.Errorf("this time is in the future: it is now %s; a time without a zone is in UTC; "+
			`if this machine's clock is wrong, use an ID from "shoal backup ls TARGET"`, now.UTC().Format(moments.TimeFormat))
	}
	return at, nil
}

// occursOnce reports whether the clocks in the zone of a time show a reading at that time, and at no other time.
func occursOnce(at, reading time.Time) bool {
	shows := func(t time.Time) bool { return t.Format(time.DateTime) == reading.Format(time.DateTime) }
	for _, change := range []time.Duration{30 * time.Minute, time.Hour, 2 * time.Hour} {
		if shows(at.Add(change)) || shows(at.Add(-change)) {
			return false
		}
	}
	return shows(at)
}

func parseZone(name string) (*time.Location, error) {
	switch {
	case name == "" || strings.EqualFold(name, "Z") || strings.EqualFold(name, "UTC"):
		return time.UTC, nil
	case letters().MatchString(name):
		return nil, fmt.Errorf("an abbreviation such as %s can stand for several time zones: "+
			"use UTC, an offset such as +01:00, or a name such as Europe/Berlin", name)
	case strings.Contains(name, "/"):
		return time.LoadLocation(name)
	}
	for _, layout := range []string{"-07:00", "-0700", "-07"} {
		if t, err := time.Parse(layout, name); err == nil {
			_, offset := t.Zone()
			return time.FixedZone(name, offset), nil
		}
	}
	return nil, errNoTime
}

// IsMomentID reports whether an ID names a moment of a continuous backup. The ID of a moment begins with its time, and the
// ID of another backup with a small number.
func IsMomentID(id string) bool {
	at, _, isValid := moments.ParseID(id)
	return isValid && at.Year() >= firstYear
}

func roundUp(t time.Time) time.Time { return t.Add(time.Second - 1).Truncate(time.Second) }

// TimeToCopy returns the whole second, in UTC, with which --at selects a backup or a moment.
func TimeToCopy(id string, at time.Time) time.Time {
	if IsMomentID(id) {
		return roundUp(at).UTC()
	}
	return at.Truncate(time.Second).UTC()
}

// NameBackup names a backup or a moment, with its time in UTC.
func NameBackup(id string, at time.Time) string {
	kind := "backup "
	if IsMomentID(id) {
		kind = "moment "
	}
	return kind + id + " of " + TimeToCopy(id, at).Format(moments.TimeFormat)
}

// NameBackupIn is NameBackup with the local time in a zone, too.
func NameBackupIn(id string, at time.Time, zone *time.Location) string {
	return NameBackup(id, at) + " (local time: " + TimeToCopy(id, at).In(zone).Format(time.DateTime+" -07:00") + ")"
}
