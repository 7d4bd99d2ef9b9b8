package orchestrator

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// rolloutView evaluates the current rollout: which slots have failed, which are in flight, and which old tasks must stay.
type rolloutView struct{ *serviceView }

// failed reports whether the new task in a slot has crashed within the monitor period during this update, or
// does not become healthy or listen on its required port. A replacement task inherits the fields Attempts and Passed, so the
// result does not depend on how much task history is kept.
func (p *rolloutView) failed(s *slot) bool {
	t, _ := s.split(p.service.Revision)
	if t == nil || !p.ofRollout(t) {
		return false
	}
	if t.Passed {
		return false
	}
	return t.Attempts > 0 || t.over() && p.crashed(t) || t.lacksPort() || p.staysUnhealthy(t) || t.sidecarFailure != ""
}

func (p *rolloutView) crashed(t *task) bool { return !p.completedAsExpected(t) && !p.passed(t) }

// givenUp reports whether a task has crashed within the monitor period, and its restart policy does not replace it.
func (p *rolloutView) givenUp(t *task) bool {
	return t.over() && p.crashed(t) && !policyOf(p.revision(t)).restarts(t, p.stable(t))
}

// failedAt returns when the new task in a slot first failed, according to the slot's task history. If the
// failed task has been replaced, the result is the creation time of the replacement.
func (p *rolloutView) failedAt(s *slot) (first time.Time) {
	for _, t := range s.tasks {
		if t.Revision != p.service.Revision || t.before == nil || !p.ofRollout(t) {
			continue
		}
		at := t.CreatedAt
		if t.Attempts == 0 {
			at = t.UpdatedAt
		}
		if (t.Attempts > 0 || t.over()) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// tooManyFailures returns a failed task if the share of failed tasks exceeds the update's maximum failure
// ratio, and nil otherwise.
func (p *rolloutView) tooManyFailures(filled []*slot, c swarm.UpdateConfig) *task {
	if c.FailureAction == swarm.UpdateFailureActionContinue {
		return nil
	}
	var culprit *task
	failed := 0
	for _, s := range filled {
		if p.failed(s) {
			failed++
			culprit = lastFailure(s, p.service.Revision)
		}
	}
	if failed == 0 || float32(failed)/float32(len(filled)+p.settled.count()) <= c.MaxFailureRatio {
		return nil
	}
	return culprit
}

// lastFailure returns the task to name in the failure message of an update. That is the newest task of the
// revision that exited or is not listening on its port. If the task history no longer has that task, its
// replacement is returned.
func lastFailure(s *slot, revision string) *task {
	failed := func(t *task) bool { return t.over() || t.lacksPort() || t.awaitsHealth() }
	var found *task
	for _, t := range s.tasks {
		if t.Revision != revision {
			continue
		}
		switch {
		case found == nil, failed(t) && (!failed(found) || t.CreatedAt.After(found.CreatedAt)):
			found = t
		case !failed(found) && t.wanted(): // The result must not depend on the order of the tasks.
			found = t
		}
	}
	return found
}

// parallelism returns how many tasks may be replaced at a time.
func parallelism(c swarm.UpdateConfig) int {
	if c.Parallelism == 0 {
		return math.MaxInt
	}
	return int(min(c.Parallelism, math.MaxInt32))
}

// remainingParallelism returns how many more slots may start updating now without exceeding the update parallelism.
func (p *rolloutView) remainingParallelism(filled []*slot, c swarm.UpdateConfig) int {
	room := parallelism(c) - p.settled.inFlight()
	for _, s := range filled {
		if current, _ := s.split(p.service.Revision); current != nil && p.inFlight(s, current, c) {
			room--
		}
	}
	return max(room, 0)
}

// inFlight reports whether a slot still counts against the update parallelism: its new task is not running
// yet, or has been running for less than the update delay. A slot with a tolerated failure does not delay the
// other slots.
func (p *rolloutView) inFlight(s *slot, t *task, c swarm.UpdateConfig) bool {
	switch {
	case t.over() || t.Passed || p.failed(s):
		return false
	case (p.starting() || p.apart != nil) && p.unschedulable(t):
		return false // Other tasks do not wait for a task that cannot be scheduled.
	case !t.running():
		return true
	}
	free, waits := p.periodEnd(p.runningSince(t.ID), c.Delay)
	if waits {
		p.replanAt(free)
	}
	return waits
}

// ofRollout reports whether a task was created during the current rollout.
func (p *rolloutView) ofRollout(t *task) bool { return t.before == nil || p.rollout.Created(t.Task) }

// revisionToAdd returns the revision for additional tasks. The autoscaler may add tasks while a failed update
// or rollback is paused, and these tasks should get the revision that works, not the revision that failed.
// That is the revision that most running tasks have. The previous revision is not always the right choice,
// because it may belong to an earlier update that also failed.
func (p *rolloutView) revisionToAdd() string {
	s := p.service
	if !p.paused() && !p.held() {
		return s.Revision
	}
	running := map[string]int{}
	for _, slot := range p.slots {
		for _, t := range slot.tasks {
			if t.serves() && (t.Revision != s.Revision || p.proven(t)) {
				running[t.Revision]++
			}
		}
	}
	most := s.Revision
	if (p.held() || !p.rollingBack()) && p.revisions[s.PreviousRevision] != nil {
		most = s.PreviousRevision
	}
	newestFirst := func(a, b *api.Revision) int { return cmp.Compare(b.Number, a.Number) }
	for _, r := range slices.SortedFunc(maps.Values(p.revisions), newestFirst) {
		if running[r.ID] > running[most] {
			most = r.ID
		}
	}
	return most
}

// proven reports whether a running task, or its predecessor, has run for longer than the update's monitor
// time. Being in the running state is not enough, because a crash-looping task also runs briefly.
func (p *rolloutView) proven(t *task) bool {
	since := p.runningSince(t.ID)
	_, waits := p.periodEnd(since, p.config().Monitor)
	return t.Passed || !since.IsZero() && !waits
}
