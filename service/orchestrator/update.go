package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// These are the defaults of a rolling update, as in Swarm. A missing UpdateConfig means a parallelism of 1.
// In an existing UpdateConfig, a parallelism of 0 means no limit.
const (
	defaultParallelism = 1
	defaultMonitor     = api.DefaultMonitor
)

// adopt assigns existing tasks to the service's current revision without restarting them, if only the
// placement has changed and the new constraints allow their nodes. As in Swarm, placement preferences and the
// limit of replicas per node apply only to new tasks. The tasks of a job are never reassigned, because they
// belong to one run of the job.
func (p *rolloutPlanner) adopt() {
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
			// restartPrevious has added this task beside one of the target revision. As a second task of that revision it
			// would be removed and added again without end.
			current, _ := s.split(target.ID)
			if current != nil && t.Sidecar != nil && (t.NodeID == "" || p.unschedulable(current)) {
				continue
			}
			if n := p.node(t.NodeID); t.NodeID == "" || n != nil && scheduler.Allow(constraints, n) {
				t.edit().Revision = target.ID
			}
		}
	}
}

// update performs a rolling update: it replaces outdated tasks, as many at a time as the update settings
// allow, and records the progress in the rollout. All progress is derived from the tasks, so that a new leader continues
// where the previous leader stopped.
func (p *rolloutPlanner) update() {
	defer p.cancelUnprepared()
	filled := slices.DeleteFunc(p.filled(), p.hasTaskOnDownNode)
	outdated := p.settled.hasOutdated() || slices.ContainsFunc(filled, func(s *slot) bool {
		_, old := s.split(p.service.Revision)
		return old != nil
	})
	// If the only outdated tasks are those that remain on DOWN nodes, run an update that replaces nothing, so
	// that the update status reports these tasks.
	outdated = outdated || !p.rollout.Begun() && p.progress.postponed() > 0 || p.progress.portsAreNew()
	outdated = outdated || p.continuesDataWork(filled)
	underWay := p.updating() && !p.starting()
	if !p.begin(outdated) {
		return
	}
	// An update has just begun, but this plan skipped some task slots. The update must monitor them too, so
	// plan again with all slots.
	if !underWay && p.settled.count() > 0 {
		p.needsAll = true
		return
	}
	if !underWay {
		p.recordOldTasks(filled)
	}
	p.recordUnplaced(filled)
	filled = p.withoutUnplaced(filled)
	c := p.config()
	if culprit := p.progress.tooManyFailures(filled, c); culprit != nil && !p.starting() {
		p.fail(c.FailureAction, culprit, p.progress.onlyPreparationFailed())
		return
	}
	if p.heldByRouteErrors(c) {
		return
	}
	p.retryEarlierFailures(filled)
	p.replaceNext(filled, c)
	p.limitPreparation(filled)
	p.reportUnschedulable(filled)
	p.finish(filled, c)
}

// retryEarlierFailures replaces the new tasks of an earlier, failed update that do not listen on their port, or have
// crashed and will not be restarted. Otherwise the resumed update would treat those slots as done, and go on to replace
// the tasks that are still serving.
func (p *rolloutPlanner) retryEarlierFailures(filled []*slot) {
	if p.starting() {
		return
	}
	for _, s := range filled {
		t, _ := s.split(p.service.Revision)
		if t == nil || p.progress.ofRollout(t) {
			continue
		}
		isResumed := !p.rollingBack() && slices.Contains(p.service.FailedRevisions, t.Revision)
		if t.lacksPort() || isResumed && p.progress.givenUp(t) {
			t.stop()
			p.create(s, t.Revision)
		}
	}
}

// begin reports whether a rollout is in progress, and begins one if tasks are outdated.
func (p *rolloutPlanner) begin(outdated bool) bool {
	r, why := p.rollout, api.Reason{Code: api.ReasonUpdating}
	switch {
	case r.Paused(), !r.InProgress() && !outdated:
		return false
	// A node that was down during an automatic rollback has returned with a task of the failed spec. Replacing that task
	// is a rollback, too. An update would end as "completed", although the requested spec does not run.
	case r.Is(api.RolloutRollback, api.RolloutFinished) && r.Reason.Code == api.ReasonTaskFailed:
		p.beginRollout(api.RolloutRollback, r.WithRemark("").Message, r.Reason)
	case !r.InProgress():
		p.beginRollout(api.RolloutUpdate, updatingMessage, why)
	// If a service that is being started has outdated tasks, its spec was changed while the service was stopped.
	case p.starting() && outdated:
		p.restartRollout(api.RolloutUpdate, updatingMessage, why)
	case r.StartedAt.IsZero():
		p.restartRollout(r.Kind, r.Message, r.Reason)
	}
	return true
}

// rolledBack is the prefix of the status message of an update that was rolled back automatically.
const rolledBack = "update rolled back "

// oldTaskKept is the suffix of the status message of an update that was paused only because new tasks could
// not be prepared. Such an update can safely be retried.
const oldTaskKept = "; the old task was not stopped"

// fail applies the update's failure action by pausing or rolling back. keptOld is true if the old tasks are
// still running after the failure.
func (p *rolloutPlanner) fail(action string, culprit *task, keptOld bool) {
	why := api.Reason{Code: api.ReasonTaskFailed, Task: culprit.ID, OldTaskKept: keptOld}
	text := cmp.Or(culprit.sidecarFailure, routeRefusal(culprit), failureText(culprit))
	if text == "" && culprit.Status.State == swarm.TaskStateComplete && p.mustKeepRunning(culprit) {
		text = health.ServerExited
	}
	if !p.rollingBack() {
		p.setRevisionFailed(true)
	}
	p.applyFailureAction(action, why, text)
}

// applyFailureAction pauses or rolls back the update. text says what is wrong with the task that why names.
func (p *rolloutPlanner) applyFailureAction(action string, why api.Reason, text string) {
	because := "due to failure or early termination of task " + why.Task
	if text != "" {
		because += ": " + text
	}
	kept := ""
	if why.OldTaskKept {
		kept = oldTaskKept
	}
	if p.rollingBack() {
		p.pauseRollout("rollback paused "+because+kept, why)
		return
	}
	// If only the routes or the ports have changed, they have failed, and not the revision.
	if p.service.PreviousRevision != p.service.Revision {
		p.setRevisionFailed(true)
	}
	if action == swarm.UpdateFailureActionRollback {
		if err := p.rollBack(rolledBack+because, api.Reason{Code: why.Code, Task: why.Task}); err != nil {
			p.pauseRollout(fmt.Sprintf("update paused %s; rolling back is not possible: %v%s", because, err, kept), why)
		}
		return
	}
	p.pauseRollout("update paused "+because+kept, why)
}

// failureText returns the reason why a task failed. For a replacement task that is waiting for its restart
// backoff, it returns the reason why the previous task failed.
func failureText(t *task) string {
	if why := t.StatusReason(); why.Code == api.ReasonBackoff {
		return why.Cause
	}
	const timeout = "it was not running within the time that shoal.start-timeout gives"
	timedOut := t.StartBy != nil && t.DesiredState == swarm.TaskStateShutdown && (!t.over() || t.Status.State == swarm.TaskStateShutdown)
	switch {
	case !timedOut:
		return t.Status.Err
	case t.Status.Err == "":
		return timeout
	}
	return timeout + " (" + t.Status.Err + ")"
}

// replaceNext creates replacements for the next outdated tasks, starting with tasks that are not running.
// stopOldTask later stops each old task when its replacement is prepared.
func (p *rolloutPlanner) replaceNext(filled []*slot, c swarm.UpdateConfig) {
	var outdated []*slot
	for _, s := range filled {
		if current, _ := s.split(p.service.Revision); current == nil && !p.replacedWithOwner(s) {
			outdated = append(outdated, s)
		}
	}
	slices.SortFunc(outdated, func(a, b *slot) int {
		return cmp.Or(cmp.Compare(p.updateRank(a), p.updateRank(b)), cmp.Compare(a.number, b.number), cmp.Compare(a.home, b.home))
	})
	room := p.progress.remainingParallelism(filled, c)
	if n := len(outdated); n > 0 && room >= n {
		if last := outdated[n-1]; p.progress.keepsLastOldTask(last, filled, c) && !p.progress.startsBeside(last) {
			room = n - 1
		}
	}
	for i, s := range outdated {
		_, old := s.split(p.service.Revision)
		// A failed task is not restarted during a rollback, so replace it right away, regardless of the
		// parallelism limit.
		if i >= room && !(p.rollingBack() && !old.inUse()) {
			continue
		}
		if !p.progress.worthKeeping(old) {
			old.stop()
		}
		p.create(s, p.service.Revision)
	}
}

// updateRank ranks a slot for the order of an update. In an anti-affinity group, the healthy members would wait for an
// unhealthy member, so that member comes first.
func (p *rolloutPlanner) updateRank(s *slot) int {
	if p.apart != nil && !slices.ContainsFunc(s.tasks, func(t *task) bool { return isHealthy(t.Task) }) {
		return 0
	}
	return serving(s)
}

func serving(s *slot) int {
	if slices.ContainsFunc(s.tasks, func(t *task) bool { return t.inUse() && (t.outgoing || t.wanted()) }) {
		return 1
	}
	return 0
}

// finish completes the update once every slot has the new revision and has been watched for the monitor
// period. As in Swarm, a slot with a tolerated failure also counts as done, and the old task that still runs
// in that slot is stopped. Otherwise a new task that never runs would keep the update open forever. The
// exception is a new task that could not even be started: its old task keeps running, and the update is
// paused when all other slots are done.
func (p *rolloutPlanner) finish(filled []*slot, c swarm.UpdateConfig) {
	done, failures := !p.closed && !p.settled.hasOutdated() && p.settled.inFlight() == 0, 0
	var unprepared *task
	watched := func(since time.Time) {
		if good, waits := p.periodEnd(since, c.Monitor); waits {
			p.replanAt(good)
			done = false
		}
	}
	for _, s := range filled {
		t, old := s.split(p.service.Revision)
		switch {
		case t == nil:
			done = false
		case p.progress.failed(s):
			failures++
			watched(p.progress.failedAt(s))
			if p.progress.keepsOldTask(s) {
				unprepared = lastFailure(s, p.service.Revision)
				done = done && !p.progress.triesAgain(t)
			}
		case old != nil:
			done = false
		case t.Passed: // The task has passed the monitor period, so the restart policy handles any later failure.
		case t.over():
			if policyOf(p.revision(t)).restarts(t, p.stable(t)) {
				done = false // The restart policy has yet to create the replacement task.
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
		if _, old := s.split(p.service.Revision); old != nil && !p.progress.keepsOldTask(s) {
			if !p.takeTurn(old) {
				return
			}
			old.stop()
		}
	}
	if unprepared != nil {
		p.fail(swarm.UpdateFailureActionPause, unprepared, true)
		return
	}
	all := len(filled) + p.settled.count()
	for _, serve := range []func(swarm.UpdateConfig) (bool, bool){p.routesServe, p.portsServe} {
		switch complete, tolerated := serve(c); {
		case !complete:
			return
		case tolerated:
			failures = all
		}
	}
	p.edit().RouteChange = nil
	p.edit().PortChange = nil
	switch isNewRevision := !p.rollingBack() && !p.starting() && p.service.PreviousRevision != p.service.Revision; {
	case failures == 0:
		p.setRevisionFailed(false)
	case failures == all && isNewRevision:
		p.setRevisionFailed(true)
	}
	message := withFailures("update completed", failures, all)
	why := api.Reason{Code: api.ReasonUpdateCompleted, Failures: failures}
	switch {
	case p.starting():
		message, why.Code = withFailures(startedMessage, failures, all), api.ReasonServiceStarted
	case p.rollingBack():
		message, why.Code = withFailures("rollback completed", failures, all), api.ReasonRollbackCompleted
		// Keep the message that explains an automatic rollback, because it is more useful than "rollback completed".
		if cause := p.rollout.Reason; cause.Code == api.ReasonTaskFailed || cause.Code == api.ReasonBeforeFailed {
			message, why = p.rollout.Message, cause
		}
	}
	remark := ""
	if !p.starting() {
		remark = postponedMessage(p.progress.postponed())
	}
	p.completeRollout(message, why)
	p.setRollout(p.rollout.WithRemark(remark))
}

// withFailures adds the number of failed tasks to the status message of a finished update, rollback or start.
func withFailures(message string, failures, of int) string {
	if failures == 0 {
		return message
	}
	return fmt.Sprintf("%s with failures in %d of %d tasks", message, failures, of)
}

// setRevisionFailed records whether the update to the service's current revision has failed. It also forgets
// revisions that are no longer stored.
func (p *rolloutPlanner) setRevisionFailed(failed bool) {
	s := p.edit()
	var ids []string
	for _, id := range s.FailedRevisions {
		if _, stored := p.revisions[id]; stored && id != s.Revision {
			ids = append(ids, id)
		}
	}
	if failed {
		ids = append(ids, s.Revision)
	}
	s.FailedRevisions = ids
}
