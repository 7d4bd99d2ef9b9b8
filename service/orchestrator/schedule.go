package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// clockSkew is the tolerated clock difference between managers. If a schedule's last processed due time is
// further in the future than this, a manager with a wrong clock must have processed it.
const clockSkew = time.Minute

// adoptSchedule restores a job's cron schedule if a leader whose release does not support schedules has
// stored the service without it. Services with swarm-cronjob labels that never had a shoal schedule are left
// for the external swarm-cronjob tool to run. See LeftToCronjob.
func (p *jobPlanner) adoptSchedule() {
	_, own := p.service.Spec.Labels[api.ScheduleLabel]
	had := !api.Job(p.service.Spec.Mode) && p.service.JobStatus != nil
	if p.service.Schedule != nil || !own && !had {
		return
	}
	if t, err := readJobSchedule(&p.service.Spec); err != nil || t == nil {
		return
	}
	s := p.edit()
	s.Schedule = firstSchedule(s, p.now)
}

// scheduledJob continues the open runs of a scheduled job and starts the next run if it is due.
func (p *jobPlanner) scheduledJob() {
	p.eachRun(p.planRun)
	if p.startDue() {
		p.eachRun(p.planRun)
	}
}

func (p *jobPlanner) planRun() {
	p.runJob()
	p.endRun()
}

// eachRun calls do for each job run that has not finished, oldest first. During each call, that run is the
// run being planned.
func (p *jobPlanner) eachRun(do func()) {
	for _, r := range p.service.Schedule.AllOpen() {
		p.run = new(r.Iteration)
		do()
	}
	p.run = nil
}

// openRun returns the job run that is being planned, or nil if that run has finished or has no record.
func (p *serviceView) openRun() *api.Run {
	it := p.iteration()
	if it == nil {
		return nil
	}
	if r := p.service.Schedule.Run(*it); r != nil && r.Result == "" {
		return r
	}
	return nil
}

// editSchedule returns a writable copy of the service's schedule.
func (p *jobPlanner) editSchedule() *api.Schedule {
	s := p.edit()
	s.Schedule = s.Schedule.Clone()
	return s.Schedule
}

// resumeSchedule continues a schedule from the current time after the clock was set back. Runs that were
// recorded as missed at future times are removed, because they are still to come. Runs that were started at
// future times stay in the history, so that they are not repeated.
func (p *jobPlanner) resumeSchedule() {
	s := p.editSchedule()
	s.Until = p.now.UTC()
	s.Runs = slices.DeleteFunc(s.Runs, func(r api.Run) bool { return r.Result == api.RunMissed && r.Due.After(p.now) })
}

// startDue starts, skips or records as missed the job runs that are due. If several runs are due, only the
// latest can start.
func (p *jobPlanner) startDue() (started bool) {
	t, err := readJobSchedule(&p.service.Spec)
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
		return false // The run was already started early, because of a wrong clock.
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

// wasStarted reports whether a run has already been started for the given due time.
func wasStarted(s *api.Schedule, due time.Time) bool {
	return slices.ContainsFunc(s.Runs, func(r api.Run) bool { return r.Result != api.RunMissed && r.Due.Equal(due) })
}

// giveUpRetries marks as failed the job runs that are only retrying or waiting, because the next run is due.
// If all is true, the next run needs all open runs to finish, so none is given up while another run is still
// doing work.
func (p *jobPlanner) giveUpRetries(all bool) {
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

// onlyRetries reports whether the current job run is doing no work: its tasks have failed and are not
// running, or it is waiting for nodes. Such a run does not block the next run. A task that may return with
// its lost node and is not replaced counts as doing work, except in a global job.
func (p *jobPlanner) onlyRetries() bool {
	global := modeOf(p.service).GlobalJob != nil
	for _, s := range p.slots {
		a := p.attempt(s)
		if a.active() && (a.last.Failures == 0 || a.last.running()) || a.lost && !a.done && !global {
			return false
		}
	}
	return true
}

// endRun records the end of the current job run once it has no active tasks and is not waiting for any node.
func (p *jobPlanner) endRun() {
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

// endAs records that the current job run has ended with the given result.
func (p *jobPlanner) endAs(result api.RunResult, why string, at time.Time) {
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

// failure reports whether any slot of the current job run has not completed, and the reason.
func (p *jobPlanner) failure() (failed bool, why string) {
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
		return true, "no node can run the job: the nodes are drained, or the job's constraints exclude them"
	}
	return failed, why
}

// jobSize returns how many tasks of a job must complete, and how many may run at once. A service update does
// not change these numbers for a run that has already started.
func (p *jobPlanner) jobSize() (total, concurrent uint64) {
	if run := p.openRun(); run != nil && run.Concurrent > 0 {
		return run.Total, run.Concurrent
	}
	return api.JobSize(modeOf(p.service))
}

// jobSlots returns how many slots a job's unfinished runs need.
func (p *jobPlanner) jobSlots() uint64 {
	total, _ := p.jobSize()
	for _, r := range p.service.Schedule.AllOpen() {
		total = max(total, r.Total)
	}
	return total
}

// runRevision returns the revision for new tasks of a job, which is fixed when a run starts, as in jobSize.
// For a global service, it returns the revision that its tasks may currently use.
func (p *serviceView) runRevision() string {
	if p.held() {
		return p.service.PreviousRevision
	}
	if run := p.openRun(); run != nil && p.revisions[run.Revision] != nil {
		return run.Revision
	}
	return p.service.Revision
}

// runNeeds reports whether an unfinished job run may still start tasks of a revision.
func (p *serviceView) runNeeds(r *api.Revision) bool {
	return slices.ContainsFunc(p.service.Schedule.AllOpen(), func(run *api.Run) bool { return run.Revision == r.ID })
}

// inEarlierRun reports whether a task belongs to an unfinished job run other than the latest run.
func (p *serviceView) inEarlierRun(t *task) bool {
	if t.Iteration == nil || p.service == nil || p.current(t) {
		return false
	}
	run := p.service.Schedule.Run(*t.Iteration)
	return run != nil && run.Result == ""
}

// counts reports whether a completed task must be kept, because its job run would otherwise repeat it.
func (p *serviceView) counts(t *task) bool {
	return t.Status.State == swarm.TaskStateComplete && (p.current(t) || p.inEarlierRun(t))
}

// besideRun reports whether a task need not wait for another task to exit, because they belong to different
// job runs that are allowed to overlap.
func (p *serviceView) besideRun(t, old *task) bool {
	return t.Iteration != nil && old.Iteration != nil && *t.Iteration != *old.Iteration && p.service.Settings().Overlap == api.OverlapAllow
}
