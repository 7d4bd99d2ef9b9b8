package service

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// A job should run once. So its task on a node that is DOWN is stopped only when another
// has taken its place: until then it may return with its node, and go on. While the node's
// host still answers, only its daemon is away, and the task is not replaced at all.

// absent reports whether a job's task may return with its node, which is lost.
func (p *planner) absent(t *task) bool {
	return t.Iteration != nil && t.wanted() && !t.over() && t.NodeID != "" && p.nodeLost(t) && p.returns(t)
}

// returns reports whether a job's task on a node that is DOWN may go on there when the node
// is back.
func (p *planner) returns(t *task) bool {
	n := p.node(t.NodeID)
	return t.Iteration != nil && p.service != nil && n != nil && n.Status.State == swarm.NodeStateDown &&
		scheduler.Eligible(n, p.request(t.Revision))
}

// onlyDaemonAway reports whether a node is DOWN although its containers go on. After the
// time that a run may be late, it counts as lost all the same.
func (p *planner) onlyDaemonAway(n *api.Node) bool {
	if !n.HostUp || p.service == nil {
		return false
	}
	until := n.DownSince.Add(p.runDeadline())
	if !until.After(p.now) {
		return false
	}
	p.replanAt(until)
	return true
}

// runDeadline is how late a run may start, and how long it waits for nodes.
func (p *planner) runDeadline() time.Duration {
	return cmp.Or(p.service.Settings().RunDeadline, defaultRunDeadline)
}

// supersede stops a task because another took its place, or its run has ended. On a node
// that is DOWN it may go on for some time.
func (p *planner) supersede(t *task) {
	if p.returns(t) && !t.over() {
		t.edit().ReplacedAt = new(p.now.UTC())
	}
	t.stop()
}

// tellOverlaps says of tasks that went on after they were superseded, because their node
// was DOWN.
func (p *planner) tellOverlaps() {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.ReplacedAt == nil || t.gone || !t.over() {
				continue
			}
			until, replaced := t.Status.Timestamp, *t.ReplacedAt
			n := t.edit()
			n.ReplacedAt = nil
			// If it has failed, that may have been when its host did.
			ran := t.Status.State == swarm.TaskStateShutdown || t.Status.State == swarm.TaskStateComplete
			if !ran || !until.After(replaced) {
				continue
			}
			beside := "after its run had ended"
			if slices.ContainsFunc(s.tasks, func(o *task) bool { return o != t && o.Iteration != nil && *o.Iteration == *t.Iteration }) {
				beside = "beside its replacement"
			}
			text := fmt.Sprintf("ran on %s until %s UTC: its node was down", beside, until.UTC().Format(time.TimeOnly))
			n.Status.Err = cmp.Or(n.Status.Err, text)
			if p.service.Schedule.Run(*t.Iteration) != nil {
				p.editSchedule().Run(*t.Iteration).Warn(fmt.Sprintf("the task on %s %s", p.nodeNameOf(t), text))
			}
		}
	}
}

func (p *planner) nodeNameOf(t *task) string {
	if n := p.node(t.NodeID); n != nil {
		return nameOf(n)
	}
	return t.NodeID
}

func nameOf(n *api.Node) string { return cmp.Or(n.Spec.Name, n.Description.Hostname, n.ID) }
