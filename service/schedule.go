package service

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// clockSkew is how far the clocks of managers may differ without consequences. If the last
// due time is further ahead, it was dealt with by a wrong clock.
const clockSkew = time.Minute

// adoptSchedule begins the schedule of a service again that a leader of a release without
// schedules has stored without it. Services of swarm-cronjob that never had one are the
// add-on's; see LeftToCronjob.
func (p *planner) adoptSchedule() {
	_, own := p.service.Spec.Labels[api.ScheduleLabel]
	had := !api.Job(p.service.Spec.Mode) && p.service.JobStatus != nil
	if p.service.Schedule != nil || !own && !had {
		return
	}
	if t, err := readTimetable(&p.service.Spec); err != nil || t == nil {
		return
	}
	s := p.edit()
	s.Schedule = firstSchedule(s, p.now)
}

// scheduledJob continues the runs of a job, and starts the next if it is due.
func (p *planner) scheduledJob() {
	p.eachRun(p.planRun)
	if p.startDue() {
		p.eachRun(p.planRun)
	}
}

func (p *planner) planRun() {
	p.runJob()
	p.endRun()
}

// eachRun calls do for each run that has not ended, the oldest first. Meanwhile it is the
// one that is planned.
func (p *planner) eachRun(do func()) {
	for _, r := range p.service.Schedule.AllOpen() {
		p.run = new(r.Iteration)
		do()
	}
	p.run = nil
}

// openRun returns the run that is being planned; nil if it has ended, or if there is no
// record of it.
func (p *planner) openRun() *api.Run {
	it := p.iteration()
	if it == nil {
		return nil
	}
	if r := p.service.Schedule.Run(*it); r != nil && r.Result == "" {
		return r
	}
	return nil
}

// editSchedule returns the schedule for writing.
func (p *planner) editSchedule() *api.Schedule {
	s := p.edit()
	s.Schedule = s.Schedule.Clone()
	return s.Schedule
}

// resumeSchedule lets a schedule go on from the present after the clock was set back. What
// was missed in the future is still to come. What was started there stays in the history, so
// that it is not repeated.
func (p *planner) resumeSchedule() {
	s := p.editSchedule()
	s.Until = p.now.UTC()
	s.Runs = slices.DeleteFunc(s.Runs, func(r api.Run) bool { return r.Result == api.RunMissed && r.Due.After(p.now) })
}

// startDue decides about the runs that are due. Of several, only the last one counts.
func (p *planner) startDue() (started bool) {
	t, err := readTimetable(&p.service.Spec)
	if err != nil || t == nil {
		return false
	}
	if p.service.Schedule.Until.Sub(p.now) > clockSkew {
		p.resumeSchedule()
	}
	until := p.service.Schedule.Until
	due := t.Last(until, p.now)
	if due.IsZero() {
		if next := t.Next(until); !next.IsZero() {
			p.replanAt(next)
		}
		return false
	}
	if next := t.Next(due); !next.IsZero() {
		p.replanAt(next)
	}
	p.editSchedule().Until = due
	if wasStarted(p.service.Schedule, due) {
		return false // early, by a wrong clock
	}
	late := p.now.Sub(due) > t.deadline
	if !late {
		p.giveUpRetries(t.overlap == api.OverlapSkip)
	}
	open := p.editSchedule().AllOpen()
	if len(open) > 0 && (late || t.overlap == api.OverlapSkip) || len(open) >= api.MaxOpenRuns && t.overlap == api.OverlapAllow {
		open[len(open)-1].Skipped += 1 + t.count(until, due)
		return false
	}
	p.missRuns(t, until, due, late)
	if late {
		return false
	}
	StartRun(p.edit(), due, p.now)
	return true
}

// wasStarted reports whether a due time has its run already.
func wasStarted(s *api.Schedule, due time.Time) bool {
	return slices.ContainsFunc(s.Runs, func(r api.Run) bool { return r.Result != api.RunMissed && r.Due.Equal(due) })
}

// giveUpRetries ends the runs that are not at work, because the next is due. If that needs
// all of them to end, it ends none while another is at work.
func (p *planner) giveUpRetries(all bool) {
	var idle []uint64
	busy := false
	p.eachRun(func() {
		if p.onlyRetries() {
			idle = append(idle, *p.run)
		} else {
			busy = true
		}
	})
	if busy && all {
		return
	}
	for _, n := range idle {
		p.run = &n
		_, why := p.failure()
		p.endAs(api.RunFailed, why, p.now)
	}
	p.run = nil
}

// onlyRetries reports whether nothing of the current run is at work: its tasks have failed
// before and do not run, or it waits for nodes. Such a run does not hold up the next. A task
// that may return with its node, and is not replaced, is at work; a global job never waits.
func (p *planner) onlyRetries() bool {
	global := modeOf(p.service).GlobalJob != nil
	for _, s := range p.slots {
		a := p.attempt(s)
		if a.active() && (a.last.Failures == 0 || a.last.running()) || a.lost && !a.done && !global {
			return false
		}
	}
	return true
}

// endRun records the end of the current run, once no task of it is left to end, and no node
// may still take one.
func (p *planner) endRun() {
	ended := p.openRun().StartedAt
	for _, s := range p.slots {
		a := p.attempt(s)
		if a.active() {
			return
		}
		if a.last != nil && a.last.Status.Timestamp.After(ended) {
			ended = a.last.Status.Timestamp
		}
	}
	if absent := p.absentNodes(); p.waitsForNodes(absent) {
		return
	} else if len(absent) > 0 {
		ended = p.now
	}
	result := api.RunComplete
	failed, why := p.failure()
	if failed {
		result = api.RunFailed
	}
	p.endAs(result, why, ended)
}

// endAs records the end of the current run.
func (p *planner) endAs(result api.RunResult, why string, at time.Time) {
	var tasks []*api.Task
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if p.current(t) {
				tasks = append(tasks, t.Task)
			}
		}
	}
	p.editSchedule()
	run := p.openRun()
	run.Failures = failures(tasks)
	run.End(result, why, at)
}

// failure reports whether a slot of the current run has not completed, and why.
func (p *planner) failure() (failed bool, why string) {
	tried := false
	for _, s := range p.slots {
		a := p.attempt(s)
		tried = tried || a.last != nil
		if !a.done && a.last != nil {
			failed, why = true, cmp.Or(why, a.last.Status.Err)
		}
	}
	switch absent := p.absentNodes(); {
	case len(absent) > 0 && why != "":
		return true, p.didNotRun(absent) + "; " + why
	case len(absent) > 0:
		return true, p.didNotRun(absent)
	case !tried && modeOf(p.service).GlobalJob != nil:
		return true, "no node may run it: they are drained, or its constraints exclude them"
	}
	return failed, why
}

// jobSize returns how many tasks of a job have to complete, and how many run at once. An
// update does not change a run that has begun.
func (p *planner) jobSize() (total, concurrent uint64) {
	if run := p.openRun(); run != nil && run.Concurrent > 0 {
		return run.Total, run.Concurrent
	}
	return api.JobSize(modeOf(p.service))
}

// jobSlots returns how many slots the runs of a job need that have not ended.
func (p *planner) jobSlots() uint64 {
	total, _ := p.jobSize()
	for _, r := range p.service.Schedule.AllOpen() {
		total = max(total, r.Total)
	}
	return total
}

// runRevision returns the revision for new tasks of a job; see jobSize. For a global service, it is
// the one that its tasks may have now.
func (p *planner) runRevision() string {
	if p.held() {
		return p.service.PreviousRevision
	}
	if run := p.openRun(); run != nil && p.revisions[run.Revision] != nil {
		return run.Revision
	}
	return p.service.Revision
}

// runNeeds reports whether a run that has not ended may start more tasks of a revision.
func (p *planner) runNeeds(r *api.Revision) bool {
	return slices.ContainsFunc(p.service.Schedule.AllOpen(), func(run *api.Run) bool { return run.Revision == r.ID })
}

// inEarlierRun reports whether a task belongs to a run that has not ended, but is not the
// last one.
func (p *planner) inEarlierRun(t *task) bool {
	if t.Iteration == nil || p.service == nil || p.current(t) {
		return false
	}
	run := p.service.Schedule.Run(*t.Iteration)
	return run != nil && run.Result == ""
}

// counts reports whether a completed task must be kept, or its run would repeat it.
func (p *planner) counts(t *task) bool {
	return t.Status.State == swarm.TaskStateComplete && (p.current(t) || p.inEarlierRun(t))
}

// besideRun reports whether a task need not wait for the end of another one, because their
// runs may last at the same time.
func (p *planner) besideRun(t, old *task) bool {
	return t.Iteration != nil && old.Iteration != nil && *t.Iteration != *old.Iteration && p.service.Settings().Overlap == api.OverlapAllow
}
