package service

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// Defaults of an update, as in Swarm. A missing UpdateConfig means a parallelism of 1;
// within one, 0 means no limit.
const (
	defaultParallelism = 1
	defaultMonitor     = api.DefaultMonitor
)

// config returns the settings of the update, or of the rollback.
func (p *planner) config() swarm.UpdateConfig {
	spec := p.service.Spec.UpdateConfig
	if p.rollingBack() {
		spec = p.service.Spec.RollbackConfig
	}
	c := swarm.UpdateConfig{Parallelism: defaultParallelism}
	if spec != nil {
		c = *spec
	}
	if c.Monitor == 0 {
		c.Monitor = defaultMonitor
	}
	c.FailureAction = cmp.Or(c.FailureAction, swarm.UpdateFailureActionPause)
	c.Order = cmp.Or(c.Order, swarm.UpdateOrderStopFirst)
	if p.exclusive { // also while the label is taken off: all new tasks wait for the one with the lease
		c.Order, c.Parallelism = swarm.UpdateOrderStopFirst, 0
	}
	return c
}

func (p *planner) rollingBack() bool {
	s := p.service.UpdateStatus
	return s != nil && strings.HasPrefix(string(s.State), "rollback_")
}

// adopt moves tasks to the service's revision if it differs from theirs only in
// placement, and they are on a node that it allows. Preferences and the limit per node
// apply to new tasks, and move none: as in Swarm. A job's tasks stay with their
// iteration.
func (p *planner) adopt() {
	target, ok := p.revisions[p.service.Revision]
	if !ok || api.Job(modeOf(p.service)) || p.held() {
		return
	}
	constraints := p.request(target.ID).Constraints
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.Revision == target.ID || !p.revision(t).SameExceptPlacement(target) {
				continue
			}
			if n := p.node(t.NodeID); t.NodeID == "" || n != nil && scheduler.Allow(constraints, n) {
				t.edit().Revision = target.ID
			}
		}
	}
}

// update brings outdated slots to the service's revision, as many at a time as the
// settings allow, and maintains UpdateStatus. It derives everything from the tasks, so
// that a new leader continues where the last one stopped.
func (p *planner) update() {
	filled := slices.DeleteFunc(p.filled(), p.staying)
	outdated := p.settled.hasOutdated() || slices.ContainsFunc(filled, func(s *slot) bool {
		_, old := s.split(p.service.Revision)
		return old != nil
	})
	// If only tasks that stay are outdated, an update that replaces none says so.
	outdated = outdated || p.service.UpdateStatus == nil && p.postponed() > 0
	underWay := p.updating() && !p.starting()
	if !p.begin(outdated) {
		return
	}
	if !underWay && p.settled.count() > 0 { // they settled without being watched by an update
		p.needsAll = true
		return
	}
	c := p.config()
	if culprit := p.tooManyFailures(filled, c); culprit != nil && !p.starting() {
		p.fail(c, culprit)
		return
	}
	p.retryClosed(filled)
	p.replaceNext(filled, c)
	p.makeRoom(filled, c)
	p.tellWaiting(filled)
	p.finish(filled, c)
}

// retryClosed replaces new tasks that did not listen when an earlier update failed. Otherwise one that
// goes on would take them for ready, and replace the tasks that serve.
func (p *planner) retryClosed(filled []*slot) {
	if p.starting() {
		return
	}
	for _, s := range filled {
		t, _ := s.split(p.service.Revision)
		if t != nil && t.before != nil && t.lacksPort() && t.CreatedAt.Before(*p.service.UpdateStatus.StartedAt) {
			t.stop()
			p.create(s, t.Revision)
		}
	}
}

// begin reports whether an update is under way, and starts one if tasks are outdated. A
// change of the spec clears the status: it supersedes an update to an earlier spec,
// even a paused or stuck one.
func (p *planner) begin(outdated bool) bool {
	st := p.service.UpdateStatus
	open := st != nil && st.State != swarm.UpdateStateCompleted && st.State != swarm.UpdateStateRollbackCompleted
	switch {
	case !open && !outdated:
		return false
	case !open, p.starting() && outdated: // the spec was changed while the service was stopped
		p.status(swarm.UpdateStateUpdating, "update in progress")
	case p.paused():
		return false
	case st.StartedAt == nil:
		p.status(st.State, st.Message)
	}
	return true
}

// paused reports whether an update or a rollback was paused.
func (p *planner) paused() bool {
	st := p.service.UpdateStatus
	return st != nil && (st.State == swarm.UpdateStatePaused || st.State == swarm.UpdateStateRollbackPaused)
}

// updating reports whether tasks are being replaced now.
func (p *planner) updating() bool {
	st := p.service.UpdateStatus
	return st != nil && (st.State == swarm.UpdateStateUpdating || st.State == swarm.UpdateStateRollbackStarted)
}

// status sets a new state of the service's update.
func (p *planner) status(state swarm.UpdateState, message string) {
	now := p.now
	p.edit().UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: &now, Message: message}
}

// failed reports whether a slot's new task crashed within the monitor time since the
// update began, or does not listen where it has to. A replacement inherits Attempts and
// Passed, so the length of the history does not matter.
func (p *planner) failed(s *slot) bool {
	t, _ := s.split(p.service.Revision)
	if t == nil || t.before != nil && t.CreatedAt.Before(*p.service.UpdateStatus.StartedAt) {
		return false
	}
	return !t.Passed && (t.Attempts > 0 || t.over() && p.crashed(t) || t.lacksPort())
}

func (p *planner) crashed(t *task) bool { return !p.meantToEnd(t) && !p.passed(t) }

// meantToEnd reports whether a task completed as it should.
func (p *planner) meantToEnd(t *task) bool {
	return t.Status.State == swarm.TaskStateComplete && policyOf(p.revision(t)).condition != swarm.RestartPolicyConditionAny
}

// failedAt returns when a slot's new task first failed, as far as its history shows:
// the time of its replacement, if it has one.
func (p *planner) failedAt(s *slot) (first time.Time) {
	for _, t := range s.tasks {
		if t.Revision != p.service.Revision || t.before == nil || t.CreatedAt.Before(*p.service.UpdateStatus.StartedAt) {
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

// tooManyFailures returns the task whose failure exceeded the tolerated ratio, if any.
func (p *planner) tooManyFailures(filled []*slot, c swarm.UpdateConfig) *task {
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

// lastFailure returns the task to name in a message: the newest of the revision that
// ended or does not listen, or its replacement if the history is gone.
func lastFailure(s *slot, revision string) *task {
	failed := func(t *task) bool { return t.over() || t.lacksPort() }
	var found *task
	for _, t := range s.tasks {
		if t.Revision != revision {
			continue
		}
		if found == nil || failed(t) && (!failed(found) || t.CreatedAt.After(found.CreatedAt)) {
			found = t
		}
	}
	return found
}

// rolledBack begins the message of an update that was rolled back automatically.
const rolledBack = "update rolled back "

// fail applies the failure action of the settings.
func (p *planner) fail(c swarm.UpdateConfig, culprit *task) {
	because := "due to failure or early termination of task " + culprit.ID
	if why := reason(culprit); why != "" {
		because += ": " + why
	}
	if p.rollingBack() {
		p.pause(swarm.UpdateStateRollbackPaused, "rollback paused "+because)
		return
	}
	if c.FailureAction == swarm.UpdateFailureActionRollback {
		if err := p.rollBack(rolledBack + because); err != nil {
			p.pause(swarm.UpdateStatePaused, fmt.Sprintf("update paused %s; rolling back is not possible: %v", because, err))
		}
		return
	}
	p.pause(swarm.UpdateStatePaused, "update paused "+because)
}

// reason returns why a task failed, or why the one failed that it will replace.
func reason(t *task) string {
	if inBackoff(t.Task) {
		return strings.TrimPrefix(strings.TrimPrefix(t.Status.Err, backoffMessage(t.Task)), ": ")
	}
	return t.Status.Err
}

// pause stops replacing tasks. StartedAt is kept: it separates a newer spec from the
// one that failed.
func (p *planner) pause(state swarm.UpdateState, message string) {
	started := p.service.UpdateStatus.StartedAt
	p.edit().UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: started, Message: message}
}

// replaceNext replaces outdated tasks, first those that do not serve.
func (p *planner) replaceNext(filled []*slot, c swarm.UpdateConfig) {
	var outdated []*slot
	for _, s := range filled {
		if current, _ := s.split(p.service.Revision); current == nil {
			outdated = append(outdated, s)
		}
	}
	slices.SortFunc(outdated, func(a, b *slot) int {
		return cmp.Or(cmp.Compare(serving(a), serving(b)), cmp.Compare(a.number, b.number), cmp.Compare(a.home, b.home))
	})
	room := p.room(filled, c)
	for i, s := range outdated {
		_, old := s.split(p.service.Revision)
		// A failed task is not restarted while it waits for its rollback.
		if i >= room && !(p.rollingBack() && !old.running()) {
			continue
		}
		if (c.Order != swarm.UpdateOrderStartFirst || !old.running()) && !p.keepOld(old) {
			old.stop()
		}
		p.create(s, p.service.Revision)
	}
}

func serving(s *slot) int {
	if slices.ContainsFunc(s.tasks, func(t *task) bool { return t.running() && (t.outgoing || t.wanted()) }) {
		return 1
	}
	return 0
}

// parallelism returns how many tasks may be replaced at a time.
func parallelism(c swarm.UpdateConfig) int {
	if c.Parallelism == 0 {
		return math.MaxInt
	}
	return int(min(c.Parallelism, math.MaxInt32))
}

// room returns how many more slots may be updated now.
func (p *planner) room(filled []*slot, c swarm.UpdateConfig) int {
	room := parallelism(c)
	for _, s := range filled {
		if current, _ := s.split(p.service.Revision); current != nil && p.inFlight(s, current, c) {
			room--
		}
	}
	return max(room, 0)
}

// inFlight reports whether a slot still counts as being updated: its new task does not
// run yet, or has not run for the delay between updates. A tolerated failure does not
// delay the others.
func (p *planner) inFlight(s *slot, t *task, c swarm.UpdateConfig) bool {
	switch {
	case t.over() || t.Passed || p.failed(s):
		return false
	case p.starting() && p.unschedulable(t):
		return false // others do not wait for a task without room
	case !t.running():
		return true
	}
	free := p.runningSince(t.ID).Add(c.Delay)
	if free.After(p.now) {
		p.replanAt(free)
		return true
	}
	return false
}

// finish completes the update once every slot is at the new revision and was watched
// for the monitor time. A tolerated failure completes its slot as well, and ends the
// old task that still serves there, as in Swarm: otherwise a task that never runs would
// keep the update open forever.
func (p *planner) finish(filled []*slot, c swarm.UpdateConfig) {
	done, failures := !p.closed && !p.settled.hasOutdated(), 0
	watched := func(since time.Time) {
		if good := since.Add(c.Monitor); good.After(p.now) {
			p.replanAt(good)
			done = false
		}
	}
	for _, s := range filled {
		t, old := s.split(p.service.Revision)
		switch {
		case t == nil:
			done = false
		case p.failed(s):
			failures++
			watched(p.failedAt(s))
		case old != nil:
			done = false
		case t.Passed: // what happens later is for the restart policy
		case t.over():
			if policyOf(p.revision(t)).restarts(t, p.stable(t)) {
				done = false // its replacement is still to come
			}
		case !t.running():
			done = false
		default:
			watched(p.runningSince(t.ID))
		}
	}
	if !done {
		return
	}
	for _, s := range filled {
		if _, old := s.split(p.service.Revision); old != nil {
			old.stop()
		}
	}
	all := len(filled) + p.settled.count()
	now, st := p.now, *p.service.UpdateStatus
	st.State, st.Message, st.CompletedAt = swarm.UpdateStateCompleted, completed("update", failures, all), &now
	switch {
	case p.starting():
		st.Message = startedMessage
	case p.rollingBack():
		st.State = swarm.UpdateStateRollbackCompleted
		// The reason for the rollback is worth more than repeating the state.
		if st.Message = p.service.UpdateStatus.Message; !strings.HasPrefix(st.Message, rolledBack) {
			st.Message = completed("rollback", failures, all)
		}
	}
	if !p.starting() {
		st.Message += postponedMessage(p.postponed())
	}
	p.edit().UpdateStatus = &st
}

// completed returns the message of a finished update, with its number of failures.
func completed(what string, failures, of int) string {
	if failures == 0 {
		return what + " completed"
	}
	return fmt.Sprintf("%s completed with failures in %d of %d tasks", what, failures, of)
}
