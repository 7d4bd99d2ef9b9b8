package service

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// scaleGlobal gives each eligible node its task of a global service, and stops the
// tasks on other nodes.
func (p *planner) scaleGlobal() {
	wanted := p.eligibleNodes(func(*api.Node) bool { return true })
	open := p.slotsToOpen()
	for n := range wanted.each {
		s := p.slot(slotKey{home: n.ID})
		switch {
		case !wanted.take(n) || len(s.wanted()) > 0:
		case open == 0:
			p.closed = true
		default:
			p.create(s, p.runRevision())
			open--
		}
	}
	p.stopIneligible(wanted)
}

// nodeSet is the set of nodes that may run tasks of the current revision, or of that of a
// job's run.
type nodeSet struct {
	nodes []*api.Node // in the store's order
	is    map[string]bool
}

// eligibleNodes returns the nodes of a global service or job.
func (p *planner) eligibleNodes(also func(*api.Node) bool) nodeSet {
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

// take reports whether a node accepts new tasks. A paused node, and one without an
// engine, only keeps those that it has.
func (nodeSet) take(n *api.Node) bool {
	return n.Spec.Availability == swarm.NodeAvailabilityActive && !n.NoEngine
}

// stopIneligible stops tasks on nodes that are not eligible any more. The history of a
// node that left the cluster is deleted.
func (p *planner) stopIneligible(h nodeSet) {
	for _, s := range p.slots {
		switch {
		case p.node(s.home) == nil:
			p.removeSlots([]*slot{s})
		case !h.is[s.home]:
			for _, t := range s.wanted() {
				if t.Iteration == nil && !p.stays(t) || t.Iteration != nil && !t.over() && p.current(t) && !p.returns(t) {
					t.stop()
				}
			}
		}
	}
}
