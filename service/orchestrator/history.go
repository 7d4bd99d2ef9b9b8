package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// historyPlanner marks tasks as orphaned, and deletes the tasks and revisions that are no longer needed.
type historyPlanner struct{ *draft }

// orphanAfter is how long a node must be down before its tasks are marked as orphaned. Swarm uses the same value.
const orphanAfter = 24 * time.Hour

// markOrphaned marks tasks as orphaned when their node is removed, or has been down for too long. Until then, such a task
// may still be running and keeps its IP address. Afterwards, the task is only part of the task history.
func (p *historyPlanner) markOrphaned(slots ...*slot) {
	for _, s := range slots {
		for _, t := range s.tasks {
			if t.before == nil || t.over() || t.wanted() && !p.absent(t) || t.NodeID == "" || t.MayResume() {
				continue
			}
			n := p.node(t.NodeID)
			if n == nil {
				t.orphan(p.now, nodeLeft)
				continue
			}
			if n.Status.State != swarm.NodeStateDown {
				continue
			}
			if due := orphanedFrom(n); due.After(p.now) {
				p.replanAt(due)
				continue
			}
			// With the restart condition "none", the orphaned task remains the slot's current task, because
			// it may have completed.
			if t.wanted() && policyOf(p.revision(t)).condition != swarm.RestartPolicyConditionNone {
				t.stop()
			}
			t.orphan(p.now, "node has been down for "+orphanAfter.String())
		}
	}
}

const nodeLeft = "node left the cluster"

// orphan ends a task whose node will not report its exit.
func (t *task) orphan(now time.Time, message string) {
	t.edit().SetStatus(swarm.TaskStatus{
		Timestamp:       now,
		State:           swarm.TaskStateOrphaned,
		Message:         message,
		ContainerStatus: t.Status.ContainerStatus,
	}, nil)
}

// orphanedFrom returns the time at which the tasks of a node that is down are marked as orphaned.
func orphanedFrom(n *api.Node) time.Time {
	since := n.DownSince
	if since.IsZero() { // A stored node may not have that time.
		since = n.UpdatedAt
	}
	return since.Add(orphanAfter)
}

// reap deletes removed tasks that have exited, and old tasks beyond the task history limit. All slots that
// were closed by scaling down share the history limit of a single slot.
func (p *historyPlanner) reap() {
	var closed []*task
	for _, s := range p.slots {
		var past []*task
		keep := p.history
		for _, t := range s.tasks {
			switch {
			case t.before == nil:
				keep--
			case t.DesiredState == swarm.TaskStateRemove:
				t.gone = p.ended(t) // a task on a node that is down may still be running and using its IP address
			case !t.wanted() && t.NodeID == "" && !t.over():
				t.gone = true // the task was never sent to a node, so it is not kept in the task history
			case t.wanted() || !p.ended(t) || t.rests || p.counts(t):
				if !p.inEarlierRun(t) { // tasks of earlier job runs do not count toward the task history limit
					keep--
				}
			case t.endedWithItsNode() && p.service != nil && p.updating() && p.oldTask(s) == t:
				// Keep this task: the slot goes back to the task's revision if the update cannot prepare a new task.
			default:
				past = append(past, t)
			}
		}
		if p.closedSlot(s) {
			closed = append(closed, past...)
		} else {
			p.deleteOldest(past, keep)
		}
	}
	p.deleteOldest(closed, p.history)
}

// deleteOldest deletes old tasks from the task history and retains only the newest tasks, up to the number keep.
func (p *draft) deleteOldest(past []*task, keep int) {
	if p.history < 0 || len(past) <= max(keep, 0) {
		return
	}
	slices.SortFunc(past, func(a, b *task) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range past[max(keep, 0):] {
		t.gone = true
	}
}

// closedSlot reports whether a slot contains only old tasks because the service was scaled down.
func (p *historyPlanner) closedSlot(s *slot) bool {
	if p.sidecar() && p.ownerHasSlot(s) {
		return false
	}
	return p.service != nil && p.service.Spec.Mode.Replicated != nil && !p.service.Settings().Stopped &&
		!slices.ContainsFunc(s.tasks, func(t *task) bool { return t.wanted() || t.outgoing })
}

// keptRevisions is how many of a service's newest revisions are kept for rollbacks even if no task uses them.
const keptRevisions = 10

// dropRevisions marks for deletion the service revisions that are no longer referenced.
func (p *historyPlanner) dropRevisions() {
	used := map[string]bool{}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			// Tasks that this plan deletes also count as using their revision, because the revision must
			// exist until the task has actually been deleted.
			used[t.Revision] = true
		}
	}
	all := make([]*api.Revision, 0, len(p.revisions))
	for _, r := range p.revisions {
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *api.Revision) int {
		return cmp.Or(cmp.Compare(b.Number, a.Number), cmp.Compare(a.ID, b.ID))
	})
	for i, r := range all {
		if s := p.service; s != nil && (i < keptRevisions && r.OneOff == "" || r.ID == s.Revision || r.ID == s.PreviousRevision || p.runNeeds(r)) {
			continue
		}
		if !used[r.ID] && !p.settled.uses(r.ID) {
			p.dropped = append(p.dropped, r)
		}
	}
}
