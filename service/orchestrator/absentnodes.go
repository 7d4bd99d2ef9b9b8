package orchestrator

import (
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// absentNodes returns the unavailable nodes that the current job run still needs. For a global job, these are
// nodes that were members when the run started and must run a task, but cannot accept one or have lost their
// task. Drained nodes are not included, because they are not supposed to run tasks. For a replicated job,
// these are lost nodes with tasks that must not be retried.
func (p *jobPlanner) absentNodes() (nodes []*api.Node) {
	if modeOf(p.service).GlobalJob == nil {
		for _, s := range p.slots {
			if a := p.attempt(s); a.lost && !a.done {
				nodes = append(nodes, p.node(a.last.NodeID))
			}
		}
		return nodes
	}
	q := p.request(p.runRevision())
	for n := range p.nodes {
		if !p.memberAtStart(n) || !scheduler.Eligible(n, q) {
			continue
		}
		s := p.bySlot[slotKey{home: n.ID}]
		if s == nil {
			nodes = append(nodes, n)
		} else if a := p.attempt(s); !a.done && (a.last == nil || !a.last.wanted() || a.lost) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// memberAtStart reports whether a node was a member of the cluster when the job run started.
func (p *jobPlanner) memberAtStart(n *api.Node) bool {
	if run := p.openRun(); run != nil {
		return !n.CreatedAt.After(run.StartedAt)
	}
	st := p.service.JobStatus
	return st == nil || !n.CreatedAt.After(st.LastExecution)
}

// waitsForNodes reports whether the current job run should stay open because an unavailable node, such as a
// rebooting node, may still accept its task or return with it.
func (p *jobPlanner) waitsForNodes(absent []*api.Node) bool {
	since := p.openRun().StartedAt
	for _, n := range absent {
		if n.DownSince.After(since) {
			since = n.DownSince
		}
	}
	until := since.Add(p.runDeadline())
	if len(absent) == 0 || !until.After(p.now) {
		return false
	}
	p.replanAt(until)
	return true
}

// maxNamed is the maximum number of nodes that the error message of a job run lists by name.
const maxNamed = 4

// didNotRun returns a message that lists the nodes on which a job run did not run or did not report a result,
// each with the reason.
func (p *jobPlanner) didNotRun(absent []*api.Node) string {
	var names []string
	for _, n := range absent[:min(len(absent), maxNamed)] {
		why := "engine does not answer"
		switch {
		case n.Status.State != swarm.NodeStateReady:
			why = string(n.Status.State)
		case n.Spec.Availability == swarm.NodeAvailabilityPause:
			why = "paused"
		}
		names = append(names, fmt.Sprintf("%s (%s)", nameOf(n), why))
	}
	if more := len(absent) - maxNamed; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	if modeOf(p.service).GlobalJob == nil {
		return "unknown whether the task completed on " + strings.Join(names, ", ")
	}
	return "did not run on " + strings.Join(names, ", ")
}
