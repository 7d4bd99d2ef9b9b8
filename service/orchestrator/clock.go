package orchestrator

import (
	"maps"
	"time"
)

// Stored times lie in the future if the leader's clock was set back, or if it is behind the clock of the previous
// leader. A plan must neither wait until such a time, which can take hours, nor skip the period that begins with it.

// futureTimes holds when the leader first saw that a stored time lies in the future. The key is the stored time, in
// nanoseconds since 1970.
type futureTimes map[int64]time.Time

// noticed returns when the leader first asked for a time in the future.
func (f futureTimes) noticed(future, now time.Time) time.Time {
	at, known := f[future.UnixNano()]
	if !known || at.After(now) { // The clock may have been set back once more.
		at = now
		f[future.UnixNano()] = at
	}
	return at
}

// prune forgets the times that the clock has reached.
func (f futureTimes) prune(now time.Time) {
	maps.DeleteFunc(f, func(future int64, _ time.Time) bool { return future <= now.UnixNano() })
}

// periodEnd returns the end of a delay or monitor period, and whether the plan has to wait for that end. If the start
// lies in the future, the whole period counts from the moment at which the leader noticed that. The stored start does
// not change, because it is compared with other stored times, such as that of the task's exit.
func (p *serviceView) periodEnd(start time.Time, length time.Duration) (end time.Time, waits bool) {
	end = p.periodStart(start).Add(length)
	return end, end.After(p.now)
}

// periodStart returns a stored time or, if that lies in the future, the moment at which the leader noticed it.
func (p *serviceView) periodStart(start time.Time) time.Time {
	if start.After(p.now) {
		return p.noticed(start)
	}
	return start
}

// limitStartDeadlines corrects the start deadlines of tasks, if they come from a clock that was ahead.
func (p *restartPlanner) limitStartDeadlines() {
	now := p.now.Round(0) // Strip the monotonic clock reading, which would hide a change of the wall clock.
	limit := p.service.Settings().StartTimeout
	if limit == 0 {
		return
	}
	latest := now.Add(limit)
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.wanted() && !t.running() && !t.over() && t.StartBy != nil && t.StartBy.After(latest) {
				t.edit().StartBy = &latest
			}
		}
	}
}
