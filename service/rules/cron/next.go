package cron

import "time"

const (
	// searchYears is how far ahead to search for the next run time. It exceeds 40 years, which is the longest
	// gap between two February 29 dates on the same day of the week.
	searchYears = 50
	// everyHour is the bit set of an hour field that matches all hours.
	everyHour = 1<<24 - 1
)

// Next returns the first scheduled time after the given time, or the zero time if there is none.
func (s *Schedule) Next(after time.Time) time.Time {
	if s.every > 0 {
		return after.Add(s.every).UTC().Truncate(time.Second)
	}
	at := after.UTC().Truncate(time.Second).Add(time.Second)
	// Search one period of constant UTC offset at a time, because within such a period wall-clock time
	// advances like UTC.
	for {
		start, end := at.In(s.zone).ZoneBounds()
		from := s.wall(at)
		if !start.IsZero() && s.hour != everyHour {
			if shown := s.wall(start.Add(-time.Second)).Add(time.Second); from.Before(shown) {
				from = shown // The clock was set back, so skip the wall-clock times that have already occurred.
			}
		}
		found := s.match(from)
		if found.IsZero() {
			return found
		}
		due := at.Add(found.Sub(s.wall(at)))
		switch {
		case end.IsZero() || due.Before(end):
			return due
		case s.hour != everyHour && found.Before(s.wall(end)):
			return end.UTC() // The scheduled time is skipped by a clock change, so run at the moment of the change.
		}
		at = end.UTC()
	}
}

// Last returns the latest scheduled time that is later than after and not later than until, or the zero time
// if there is none.
func (s *Schedule) Last(after, until time.Time) time.Time {
	first := s.Next(after)
	if first.IsZero() || first.After(until) {
		return time.Time{}
	}
	if s.every > 0 {
		return first.Add(until.Sub(first).Truncate(s.every))
	}
	for until.Sub(after) > time.Second {
		middle := after.Add(until.Sub(after) / 2)
		if next := s.Next(middle); next.IsZero() || next.After(until) {
			until = middle
		} else {
			after = middle
		}
	}
	return s.Next(after)
}

// In converts a time to the schedule's time zone.
func (s *Schedule) In(t time.Time) time.Time { return t.In(s.zone) }

// wall returns the wall-clock time in the schedule's zone, represented as a time in UTC.
func (s *Schedule) wall(at time.Time) time.Time {
	_, offset := at.In(s.zone).Zone()
	return at.UTC().Add(time.Duration(offset) * time.Second)
}

// match returns the first wall-clock time at or after t that matches the schedule, or the zero time if there is none.
func (s *Schedule) match(t time.Time) time.Time {
	for limit := t.Year() + searchYears; t.Year() <= limit; {
		switch {
		case !has(s.month, int(t.Month())):
			t = time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, time.UTC)
		case !s.matchesDay(t):
			t = time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, time.UTC)
		case !has(s.hour, t.Hour()):
			t = t.Truncate(time.Hour).Add(time.Hour)
		case !has(s.minute, t.Minute()):
			t = t.Truncate(time.Minute).Add(time.Minute)
		case !has(s.second, t.Second()):
			t = t.Add(time.Second)
		default:
			return t
		}
	}
	return time.Time{}
}

func (s *Schedule) matchesDay(t time.Time) bool {
	day, weekday := has(s.day, t.Day()), has(s.weekday, int(t.Weekday()))
	if s.eitherDay {
		return day || weekday
	}
	return day && weekday
}

func has(bits uint64, n int) bool { return bits&(1<<n) != 0 }
