package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A job should run only once. A job's task on a node that is DOWN is therefore stopped only after another
// task has replaced it. Until then, the task may continue when its node returns. If the node's host still
// responds and only its daemon is down, the task is not replaced at all.

// absent reports whether a job's task is on a lost node and may continue when that node returns.
func (p *serviceView) absent(t *task) bool {
	return t.Iteration != nil && t.wanted() && !t.over() && t.NodeID != "" && p.nodeLost(t) && p.returns(t)
}

// returns reports whether a job's task on a node that is DOWN may continue there when the node returns.
func (p *serviceView) returns(t *task) bool {
	n := p.node(t.NodeID)
	return t.Iteration != nil && p.service != nil && n != nil && n.Status.State == swarm.NodeStateDown &&
		scheduler.Eligible(n, p.request(t.Revision))
}

// onlyDaemonDown reports whether a node is DOWN only because its daemon is down, while its containers keep
// running. After the job's run deadline has passed, the node counts as lost anyway.
func (p *serviceView) onlyDaemonDown(n *api.Node) bool {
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

// runDeadline returns how late a job run may start, which is also how long the run waits for unavailable nodes.
func (p *serviceView) runDeadline() time.Duration {
	return cmp.Or(p.service.Settings().RunDeadline, defaultRunDeadline)
}

// supersede stops a task because another task has replaced it or its job run has finished. If its node is
// DOWN, the task may keep running for some time.
func (p *jobPlanner) supersede(t *task) {
	if p.returns(t) && !t.over() {
		t.edit().ReplacedAt = new(p.now.UTC())
	}
	t.stop()
}

// reportOverlaps records a warning for each task that kept running after it was superseded because its node was DOWN.
func (p *jobPlanner) reportOverlaps() {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.ReplacedAt == nil || t.gone || !t.over() {
				continue
			}
			until, replaced := t.Status.Timestamp, *t.ReplacedAt
			n := t.edit()
			n.ReplacedAt = nil
			// Ignore failed tasks, because such a task may have died when its host failed.
			ran := t.Status.State == swarm.TaskStateShutdown || t.Status.State == swarm.TaskStateComplete
			if !ran || !until.After(replaced) {
				continue
			}
			beside := "after its run had ended"
			if slices.ContainsFunc(s.tasks, func(o *task) bool { return o != t && o.Iteration != nil && *o.Iteration == *t.Iteration }) {
				beside = "alongside its replacement"
			}
			text := fmt.Sprintf("kept running %s until %s UTC: its node was down", beside, until.UTC().Format(time.TimeOnly))
			if n.Status.Err == "" {
				n.SetError(text, api.Reason{})
			}
			if p.service.Schedule.Run(*t.Iteration) != nil {
				p.editSchedule().Run(*t.Iteration).Warn(fmt.Sprintf("the task on %s %s", p.nodeNameOf(t), text))
			}
		}
	}
}

func (p *jobPlanner) nodeNameOf(t *task) string {
	if n := p.node(t.NodeID); n != nil {
		return nameOf(n)
	}
	return t.NodeID
}

func nameOf(n *api.Node) string { return cmp.Or(n.Spec.Name, n.Description.Hostname, n.ID) }
