package orchestrator

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A task with the label api.StayLabel probably keeps running while its node is DOWN, so the task keeps its
// slot and its IP addresses. Rolling updates skip the task. When the node comes back, the task is outdated,
// which starts another update.

// staysOnDownNode reports whether a task remains assigned to its DOWN node instead of being replaced. The task is still
// replaced for any reason that would remove it from a healthy node: a node drain, its placement constraints
// or the location of its volumes.
func (p *serviceView) staysOnDownNode(t *task) bool {
	n := p.node(t.NodeID)
	return p.nodeLost(t) && api.StaysOnDownNode(t.Task, p.mainService(), p.revisions[t.Revision], n) &&
		scheduler.Eligible(n, p.request(t.Revision)) && p.withData(t)
}

// hasTaskOnDownNode reports whether a slot has a task that remains assigned to a DOWN node instead of being replaced.
func (p *serviceView) hasTaskOnDownNode(s *slot) bool {
	return slices.ContainsFunc(s.tasks, p.staysOnDownNode)
}

// cancelReplacements stops the pending replacements that an update or a move created for a task, if that task
// now remains assigned to a DOWN node.
func (p *movePlanner) cancelReplacements(s *slot) {
	if len(s.tasks) < 2 || !p.hasTaskOnDownNode(s) {
		return
	}
	for _, t := range s.wanted() {
		if !t.running() && !p.staysOnDownNode(t) {
			t.stop()
		}
	}
}

// postponed counts the outdated tasks that remain assigned to DOWN nodes. An update has to replace these
// tasks after their nodes come back.
func (p *rolloutView) postponed() (n int) {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.Revision != p.service.Revision && p.staysOnDownNode(t) {
				n++
			}
		}
	}
	return n
}

// postponedMessage returns a suffix for the status message of a finished update. The suffix says how many
// tasks will be updated when their nodes come back.
func postponedMessage(tasks int) string {
	switch tasks {
	case 0:
		return ""
	case 1:
		return "; 1 task is updated when its node is back"
	}
	return fmt.Sprintf("; %d tasks are updated when their nodes are back", tasks)
}
