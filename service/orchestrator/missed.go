package orchestrator

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// maxMissed is the maximum number of missed job runs that get their own history entry after an outage.
	// The limit leaves room for other entries in the history.
	maxMissed = 5
	// maxCounted is the maximum number of missed run times that are counted. Enumerating a run for every
	// second of a month would take too long.
	maxCounted = 10_000
)

// count returns the number of scheduled run times between two times.
func (t *jobSchedule) count(after, before time.Time) (n uint64) {
	for at := t.Next(after); !at.IsZero() && at.Before(before) && n < maxCounted; at = t.Next(at) {
		n++
	}
	return n
}

// missRuns records the scheduled runs of a job that were never started. These are the runs that were due
// before the time in the parameter "last". If the parameter "late" is true, the run that was due at that time
// is also recorded as missed.
func (p *jobPlanner) missRuns(t *jobSchedule, after, last time.Time, late bool) {
	s := p.editSchedule()
	var missed []api.Run
	add := func(due time.Time, why string) {
		if !wasStarted(s, due) {
			missed = append(missed, api.Run{Due: due, Result: api.RunMissed, Err: why, EndedAt: p.now.UTC()})
		}
	}
	if late {
		add(last, fmt.Sprintf("no manager could start the scheduled run within %s", t.deadline))
	}
	for at := last; len(missed) < maxMissed; {
		if at = t.Last(after, at.Add(-time.Second)); at.IsZero() {
			break
		}
		add(at, "no manager could start the scheduled run before the next run was due")
	}
	if n := len(missed); n == maxMissed {
		missed[n-1].Skipped = t.count(after, missed[n-1].Due)
	}
	for _, r := range slices.Backward(missed) {
		s.Add(r)
	}
}
