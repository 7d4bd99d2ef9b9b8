package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// iteration returns the number of the job run that is being planned. This is the latest run, unless planRuns
// is planning an earlier run that has not finished. It returns nil if the service is not a job.
func (p *serviceView) iteration() *uint64 {
	s := p.service
	switch {
	case s == nil || !api.Job(modeOf(s)):
		return nil
	case p.run != nil:
		return p.run
	case s.JobStatus == nil:
		return new(uint64)
	}
	return &s.JobStatus.JobIteration.Index
}

// current reports whether a task belongs to the job run that is being planned.
func (p *serviceView) current(t *task) bool {
	it := p.iteration()
	return it != nil && t.Iteration != nil && *t.Iteration == *it
}

// jobPlanner starts and ends the runs of a job, and fills their slots.
type jobPlanner struct {
	*draft
	restarts *restartPlanner
	scaling  *scalePlanner
}

// job plans a job service: each slot runs until one of its tasks has completed. For a job without a schedule,
// every change of the spec starts a new run, and the tasks of earlier runs become history. Jobs have no
// rolling updates, because they do not have to stay available.
func (p *jobPlanner) job() {
	if p.service.Schedule != nil {
		p.scheduledJob()
	} else {
		p.runJob()
	}
	p.retire()
	p.reportOverlaps()
}

// runJob creates the tasks for the slots of the current job run.
func (p *jobPlanner) runJob() {
	p.expire()
	if modeOf(p.service).GlobalJob != nil {
		p.jobOnNodes()
		return
	}
	total, concurrent := p.jobSize()
	slots := p.jobSlots()
	active := uint64(0)
	var surplus []*slot
	for _, s := range p.slots {
		if s.home != "" || s.number < 0 || uint64(s.number) >= slots {
			surplus = append(surplus, s)
		} else if p.attempt(s).active() {
			active++
		}
	}
	p.removeSlots(surplus)
	for n := uint64(0); n < total && active < concurrent; n++ {
		if p.open(p.slot(slotKey{number: int(n)})) {
			active++
		}
	}
}

// jobOnNodes runs a global job once on every node that was a member when the job was
// started.
func (p *jobPlanner) jobOnNodes() {
	h := p.scaling.eligibleNodes(p.memberAtStart)
	for n := range h.each {
		if s := p.slot(slotKey{home: n.ID}); h.take(n) {
			p.open(s)
		}
	}
	p.scaling.stopIneligible(h)
}

// attempt is the progress of one slot in a job run.
type attempt struct {
	done bool  // a task in the slot has completed
	last *task // the task that represents the slot; nil if the slot has no task
	lost bool  // that task's node is lost; see planner.absent
}

// active reports whether the slot has a task that is still pending or running.
func (a attempt) active() bool {
	return !a.done && a.last != nil && a.last.wanted() && !a.last.over() && !a.lost
}

func (p *jobPlanner) attempt(s *slot) (a attempt) {
	for _, t := range s.tasks {
		if t.gone || t.DesiredState == swarm.TaskStateRemove || !p.current(t) {
			continue
		}
		if t.Status.State == swarm.TaskStateComplete {
			a.done = true
		}
		if a.last == nil || p.countsMore(t, a.last) {
			a.last = t
		}
	}
	a.lost = a.last != nil && p.absent(a.last)
	return a
}

// countsMore reports whether task a rather than task b represents their slot. A slot has two wanted tasks
// only if the node of one of them was lost. The running task is then preferred, so that no work is repeated.
func (p *jobPlanner) countsMore(a, b *task) bool {
	rank := func(t *task) int {
		switch {
		case !t.wanted():
			return 0
		case p.absent(t):
			return 1
		case t.over():
			return 2
		case !t.running():
			return 3
		}
		return 4
	}
	x, y := rank(a), rank(b)
	return x > y || x == y && newer(a, b)
}

// newer reports whether task a was created after task b. A task that the current plan created is the newest.
func newer(a, b *task) bool {
	if a.before == nil || b.before == nil {
		return a.before == nil
	}
	return a.CreatedAt.After(b.CreatedAt)
}

// expire stops the extra tasks in each slot of the current job run, so that one task remains. Completed tasks
// are kept, because they count toward the job's completions.
func (p *jobPlanner) expire() {
	for _, s := range p.slots {
		a := p.attempt(s)
		for _, t := range s.wanted() {
			switch {
			case !p.current(t) || t.Status.State == swarm.TaskStateComplete:
			case a.done || t != a.last && (!p.absent(t) || a.last.running()):
				p.supersede(t)
			}
		}
	}
}

// retire stops the tasks of job runs that have finished. Finished tasks of the latest run are kept, because
// they count toward its result.
func (p *jobPlanner) retire() {
	lasting := map[uint64]bool{}
	last := *p.iteration()
	for _, r := range p.service.Schedule.AllOpen() {
		lasting[r.Iteration] = true
	}
	if p.service.Schedule == nil {
		lasting[last] = true
	}
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.Iteration == nil || !lasting[*t.Iteration] && (*t.Iteration != last || !t.over()) {
				p.supersede(t)
			}
		}
	}
}

// open creates a task in a job slot that has not completed, unless the slot has an active task or the restart
// policy forbids another attempt. It reports whether it created a task.
func (p *jobPlanner) open(s *slot) bool {
	switch a := p.attempt(s); {
	case a.done || a.active():
		return false
	case a.last == nil:
		p.create(s, p.runRevision())
	case a.lost && policyOf(p.revision(a.last)).condition == swarm.RestartPolicyConditionNone:
		return false // The task on the lost node may have completed, so do not run it again.
	case a.last.wanted() && !a.lost: // The last task failed.
		return p.restarts.replace(s, a.last)
	default: // The last task was evicted from its node, or its node was lost.
		p.createReplacement(s, a.last)
	}
	return true
}
