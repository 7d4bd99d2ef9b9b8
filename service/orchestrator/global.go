package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// scaleGlobal creates a global service's task on each eligible node, and stops its tasks on all other nodes.
func (p *scalePlanner) scaleGlobal() {
	wanted := p.eligibleNodes(func(*api.Node) bool { return true })
	open := p.progress.slotsToOpen()
	for n := range wanted.each {
		s := p.slot(slotKey{home: n.ID})
		switch {
		case !wanted.take(n) || len(s.wanted()) > 0 || p.awaitsConfirmation(s):
		case open == 0:
			p.closed = true
		default:
			p.create(s, p.runRevision())
			open--
		}
	}
	p.stopIneligible(wanted)
}

// nodeSet is the set of nodes that are eligible to run tasks of the service's current revision, or of the
// revision of a job's run.
type nodeSet struct {
	nodes []*api.Node // in the order of the store
	is    map[string]bool
}

// eligibleNodes returns the ready nodes that are eligible to run a global service or global job.
func (p *scalePlanner) eligibleNodes(also func(*api.Node) bool) nodeSet {
	q := p.request(p.runRevision())
	h := nodeSet{is: map[string]bool{}}
	for n := range p.nodes {
		if n.Status.State == swarm.NodeStateReady && scheduler.Eligible(n, q) && also(n) {
			h.nodes = append(h.nodes, n)
			h.is[n.ID] = true
		}
	}
	return h
}

// each iterates over the nodes.
func (h nodeSet) each(yield func(*api.Node) bool) {
	for _, n := range h.nodes {
		if !yield(n) {
			return
		}
	}
}

// take reports whether a node accepts new tasks. A paused node, or a node whose engine is unavailable, only
// keeps its existing tasks.
func (nodeSet) take(n *api.Node) bool {
	return n.Spec.Availability == swarm.NodeAvailabilityActive && !n.NoEngine
}

// stopIneligible stops the tasks on nodes that are no longer eligible. It also deletes the task history of
// nodes that have left the cluster.
func (p *scalePlanner) stopIneligible(h nodeSet) {
	for _, s := range p.slots {
		switch {
		case p.node(s.home) == nil:
			p.removeSlots([]*slot{s})
		case !h.is[s.home]:
			for _, t := range s.wanted() {
				if p.outlastsDependents(t) {
					continue
				}
				if t.Iteration == nil && !p.staysOnDownNode(t) || t.Iteration != nil && !t.over() && p.current(t) && !p.returns(t) {
					t.stop()
				}
			}
		}
	}
}
