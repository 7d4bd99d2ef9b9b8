package autoscale

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the host may have no time zones, and managers must agree
)

// schedule sets different replica ranges at certain times of the week. It uses wall-clock time, so 08:00
// stays 08:00 when daylight saving time changes.
type schedule struct {
	zone    *time.Location
	entries []entry // the first matching entry wins
}

type entry struct {
	text     string
	days     [7]bool // indexed by time.Weekday
	from, to int     // minutes since midnight; if to is not after from, it refers to the next day
	replicas Range
}

const day = 24 * 60

// at returns the schedule entry that applies at the given time, or nil if none does.
func (s schedule) at(now time.Time) *entry {
	if s.zone == nil {
		return nil
	}
	now = now.In(s.zone)
	today, minute := now.Weekday(), now.Hour()*60+now.Minute()
	yesterday := (today + 6) % 7
	for i := range s.entries {
		e := &s.entries[i]
		if e.days[today] && minute >= e.from && (minute < e.to || e.to <= e.from) ||
			e.days[yesterday] && e.to <= e.from && minute < e.to {
			return e
		}
	}
	return nil
}

const scheduleExample = "such as Europe/Berlin Mon-Fri 08:00-19:00 5-10; 2-4"

// parseSchedule parses an autoscaling schedule in the format "[ZONE] [DAYS] [HOURS] RANGE; [DAYS] [HOURS]
// RANGE; ...".
func parseSchedule(v string) (schedule, error) {
	s := schedule{zone: time.UTC}
	for i, text := range strings.Split(v, ";") {
		fields := strings.Fields(text)
		if len(fields) == 0 {
			return s, fmt.Errorf("entry %d is empty; a schedule is a list of times, each with a range of replicas, %s", i+1, scheduleExample)
		}
		if i == 0 && len(fields) > 1 && isZone(fields[0]) {
			zone, err := time.LoadLocation(fields[0])
			if err != nil || zone == time.Local {
				return s, fmt.Errorf("%q is neither a time zone nor a list of days, %s", fields[0], scheduleExample)
			}
			s.zone, fields = zone, fields[1:]
		}
		if n := len(s.entries); n > 0 && s.entries[n-1].always() {
			return s, fmt.Errorf(
				"%q never applies, because the earlier entry %q always applies: put that entry last, %s",
				strings.Join(fields, " "),
				s.entries[n-1].text,
				scheduleExample,
			)
		}
		e, err := parseEntry(fields)
		if err != nil {
			return s, err
		}
		s.entries = append(s.entries, e)
	}
	return s, nil
}

// isZone reports whether the first word of a schedule can only be its time zone.
func isZone(word string) bool {
	_, err := parseDays(word)
	return err != nil && (word[0] < '0' || word[0] > '9')
}

func (e *entry) always() bool {
	return e.from == 0 && e.to == day && !slices.Contains(e.days[:], false)
}

func parseEntry(fields []string) (entry, error) {
	e := entry{text: strings.Join(fields, " "), to: day}
	for i := range e.days {
		e.days[i] = true
	}
	last := len(fields) - 1
	var err error
	if e.replicas, err = parseRange(fields[last]); err != nil {
		return e, err
	}
	times := fields[:last]
	if len(times) > 0 && !strings.Contains(times[0], ":") {
		if e.days, err = parseDays(times[0]); err != nil {
			return e, err
		}
		times = times[1:]
	}
	if len(times) > 0 {
		if e.from, e.to, err = parseHours(times[0]); err != nil {
			return e, err
		}
		times = times[1:]
	}
	if len(times) > 0 {
		return e, fmt.Errorf("%q is one word too many in %q: an entry consists of days, hours and a range of replicas, %s", times[0], e.text, scheduleExample)
	}
	return e, nil
}

// parseDays parses a list of weekdays and weekday ranges, such as Mon-Wed,Sat.
func parseDays(v string) (days [7]bool, err error) {
	names := []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	for _, part := range strings.Split(strings.ToLower(v), ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, to := slices.Index(names, first), slices.Index(names, last)
		if from < 0 || to < 0 {
			return days, fmt.Errorf("%q must be days, such as Mon-Fri or Sat,Sun; a time zone is only allowed before the first entry", v)
		}
		for d := from; ; d = (d + 1) % 7 {
			days[d] = true
			if d == to {
				break
			}
		}
	}
	return days, nil
}

func parseHours(v string) (from, to int, err error) {
	first, last, _ := strings.Cut(v, "-")
	from, err1 := parseMinute(first)
	to, err2 := parseMinute(last)
	switch {
	case err1 != nil || err2 != nil || from == day:
		return 0, 0, fmt.Errorf("%q must be hours, such as 08:00-19:00", v)
	case from == to:
		return 0, 0, fmt.Errorf("%q starts and ends at the same time: omit the hours to mean the whole day, or give different "+
			"times, such as 08:00-19:00", v)
	}
	return from, to, nil
}

// parseMinute returns the minutes since midnight of a time from 00:00 to 24:00.
func parseMinute(v string) (int, error) {
	h, m, _ := strings.Cut(v, ":")
	hour, err1 := strconv.ParseUint(h, 10, 8)
	minute, err2 := strconv.ParseUint(m, 10, 8)
	at := int(hour*60 + minute)
	if err := errors.Join(err1, err2); err != nil || minute > 59 || at > day {
		return 0, errors.New("not a time")
	}
	return at, nil
}
