package service

import (
	"maps"
	"time"

	"shoal/cluster/api"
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
func (p *planner) periodEnd(start time.Time, length time.Duration) (end time.Time, waits bool) {
	if start.After(p.now) {
		start = p.noticed(start)
	}
	end = start.Add(length)
	return end, end.After(p.now)
}

// followClock corrects the start of an update and the start deadlines of tasks, if they come from a clock that was ahead.
func (p *planner) followClock() {
	now := p.now.Round(0) // Strip the monotonic clock reading, which would hide a change of the wall clock.
	if st := p.service.UpdateStatus; p.updating() && st.StartedAt != nil && st.StartedAt.After(now) {
		p.moveUpdateStart(now)
	}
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

// moveUpdateStart gives the update an earlier start. An update evaluates only the tasks that were created since its
// start, so it would otherwise ignore the failures of all tasks that it creates from now on.
func (p *planner) moveUpdateStart(start time.Time) {
	if p.settled.count() > 0 {
		p.needsAll = true
		return
	}
	p.excuseOlderTasks()
	s := p.edit()
	if e := s.RouteErrors; e != nil && e.Blame != nil && e.Blame.Update.Equal(*s.UpdateStatus.StartedAt) {
		s.RouteErrors = api.Clone(e)
		s.RouteErrors.Blame = api.Clone(e.Blame)
		s.RouteErrors.Blame.Update = start
	}
	s.UpdateStatus = api.Clone(s.UpdateStatus)
	s.UpdateStatus.StartedAt = &start
}

// excuseOlderTasks marks the serving tasks that were restarted before the update as having passed. With an earlier start,
// the update would take those restarts for its own failures.
func (p *planner) excuseOlderTasks() {
	for _, s := range p.slots {
		t, _ := s.split(p.service.Revision)
		if t == nil || t.Passed || t.Attempts == 0 || !t.serves() || t.lacksPort() {
			continue
		}
		if t.CreatedAt.Before(*p.service.UpdateStatus.StartedAt) {
			t.edit().Passed = true
		}
	}
}
