// Package cron parses cron schedules and computes their run times in any time zone. It never reads the clock:
// callers pass in the time.
//
// Daylight saving time is handled as follows. A schedule with specific hours, such as a daily schedule, runs
// only once in an hour that repeats, and runs at the end of an hour that is skipped. A schedule that matches
// every hour follows elapsed time.
package cron

import (
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // hosts may lack the zone files; 450 kB

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Schedule is a parsed cron schedule. In each bit field, bit n is set if the value n matches.
type Schedule struct {
	second, minute, hour, day, month, weekday uint64
	// eitherDay is true if both the day-of-month and the day-of-week field are restricted. A day then matches
	// if either field matches.
	eitherDay bool
	every     time.Duration // the interval of an @every schedule; 0 for schedules with fields
	zone      *time.Location
}

// Parse parses a cron schedule: five fields, six fields with seconds first, or a name such as @daily. zone is
// the time zone for schedules that do not start with CRON_TZ=. An empty zone means UTC.
func Parse(text, zone string) (*Schedule, error) { return parseSchedule(text, zone, false) }

// ParseRobfig parses a schedule that was written for version 3 of the Go package robfig/cron, which
// swarm-cronjob uses. It accepts everything that Parse accepts, plus syntax that only robfig/cron
// understands. Where the two differ, it uses the meaning of robfig/cron.
func ParseRobfig(text, zone string) (*Schedule, error) { return parseSchedule(text, zone, true) }

func parseSchedule(text, zone string, robfig bool) (*Schedule, error) {
	fields := strings.Fields(text)
	if len(fields) > 0 {
		key, name, ok := strings.Cut(fields[0], "=")
		if ok && (key == "CRON_TZ" || key == "TZ") {
			fields = fields[1:]
			switch {
			case robfig && name == "Local": // Local is the default of robfig/cron, so treat it as if no zone were given.
			case zone != "":
				return nil, fmt.Errorf("the time zone is given twice, as %s and as %s: remove one of them", name, zone)
			case name == "" && !robfig:
				return nil, fmt.Errorf("%s= has no time zone: write %s=Europe/Berlin", key, key)
			default:
				zone = name
			}
		}
	}
	location, err := Zone(zone)
	if err != nil {
		return nil, err
	}
	s := &Schedule{zone: location}
	if len(fields) > 0 && strings.HasPrefix(fields[0], "@") {
		if fields, err = s.named(fields, robfig); err != nil || s.every > 0 {
			return s, err
		}
	}
	switch len(fields) {
	case 5:
		fields = append([]string{"0"}, fields...)
	case 6:
	default:
		return nil, fmt.Errorf("the schedule has %d fields: it needs five (minute, hour, day of month, month, day of week), as "+
			"in \"30 3 * * mon-fri\", or six with seconds first", len(fields))
	}
	if err := s.read(fields, robfig); err != nil {
		return nil, err
	}
	return s, nil
}

// Zone returns the time zone with the given name. An empty name means UTC.
func Zone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" { // Reject Local, because each manager may have a different local time zone.
		return nil, fmt.Errorf("time zone %q is not known: use a name such as Europe/Berlin or UTC", name)
	}
	return zone, nil
}

// named parses a schedule that starts with @. It returns the fields that the name stands for, or sets s.every
// for @every.
func (s *Schedule) named(fields []string, robfig bool) ([]string, error) {
	if fields[0] == "@every" && len(fields) == 2 {
		d, err := parse.Duration(fields[1])
		if robfig {
			d, err = parse.BasicDuration(fields[1]) // swarm-cronjob has no unit for days.
			d = max(d, time.Second)
		}
		if err != nil || d < time.Second {
			return nil, fmt.Errorf("@every %s is not a duration of at least a second, as in \"@every 1h30m\"", fields[1])
		}
		s.every = d.Truncate(time.Second)
		return nil, nil
	}
	meaning := map[string]string{
		"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
		"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
	}[strings.ToLower(fields[0])]
	if meaning == "" || len(fields) > 1 {
		return nil, fmt.Errorf("%q is not known: use @yearly, @monthly, @weekly, @daily, @hourly, or \"@every 90m\"", strings.Join(fields, " "))
	}
	return strings.Fields(meaning), nil
}
