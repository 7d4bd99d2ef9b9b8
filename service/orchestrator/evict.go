package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// movePlanner moves tasks off nodes that are down, drained or no longer suitable, and resumes tasks whose node is back.
type movePlanner struct {
	*draft
	progress *rolloutView
	silent   []*api.Node // cached result of nodesWithoutEngine; nil if not computed yet
}

// evict replaces tasks whose nodes are down, removed, drained, or excluded by the service's placement
// constraints. A replacement has the same revision as the task that it replaces, because only an update
// changes the revision.
func (p *movePlanner) evict() {
	// Only tasks of replicated services move to another node. A task of a global service is tied to its node,
	// and a job creates its own replacement tasks.
	mode := modeOf(p.service)
	movable := !api.Global(mode) && !api.Job(mode) && !p.service.Settings().Stopped
	moving := p.moving()
	for _, s := range p.slots {
		p.cancelReplacements(s)
		for _, t := range s.wanted() {
			serves := t.serves() || t.servesWithoutSidecar()
			leaves := movable && serves && !p.nodeLost(t) && (!p.mayStay(t) || moving[t] || p.movesToFiles(t))
			t.outgoing = leaves && p.mayOutlast(t) || movable && p.keepsLease(t)
			if leaves && !t.outgoing && p.pin(t).stopsForMove() {
				t.outgoing = !p.takeTurn(t)
			}
		}
		for _, t := range s.wanted() {
			// A task that has exited for good still moves if it has sidecars, because they run only on its node.
			finished := t.over() && t.Group == nil
			if t.NodeID == "" || finished || p.mayStay(t) || p.returns(t) || p.staysOnDownNode(t) {
				continue
			}
			if p.outlastsDependents(t) {
				continue
			}
			if p.node(t.NodeID) == nil {
				t.orphan(p.now, nodeLeft)
			}
			p.evictTask(s, t)
			if movable && len(s.wanted()) == 0 {
				p.createReplacement(s, t)
			}
		}
		p.replaceOutgoing(s)
	}
}

// replaceOutgoing keeps a task that must leave its node running until its replacement is serving. It does so
// regardless of the update order, because the node still works. If no replacement can run, the task is
// stopped anyway, because otherwise the node could never be drained.
func (p *movePlanner) replaceOutgoing(s *slot) {
	var last *task
	for _, t := range s.tasks {
		switch {
		case !t.outgoing:
		case last == nil || t.Revision == p.service.Revision && last.Revision != t.Revision:
			if last != nil {
				last.stopOutgoing()
			}
			last = t
		default:
			t.stopOutgoing()
		}
	}
	if last == nil {
		return
	}
	if len(s.wanted()) == 0 {
		p.createReplacement(s, last)
		return
	}
	for _, next := range s.wanted() {
		free := last.Leave && p.mayStay(last) // the task is only being rebalanced, so it may stay on its node
		switch {
		case p.keepsLease(last), p.pin(last).prepare, p.awaitsEvacuation(last):
		case free && next.NodeID == last.NodeID || free && p.replacementFailed(next, last):
			p.cancelMove(s, last)
			return
		case next.running() || p.takesOver(next) || p.runsAlone(last) && p.progress.prepared(next):
			p.stopInTurn(last)
			return
		case p.movesOnlyForSidecar(last), p.movesToFiles(last):
			// The task keeps running for as long as the new task or group does not.
		case !p.replacementFailed(next, last), p.progress.updateDecides(s, next):
		default:
			p.stopInTurn(last)
			return
		}
	}
}

// stopInTurn stops an outgoing task, unless it must wait for its dependents or its anti-affinity group.
func (p *movePlanner) stopInTurn(t *task) {
	if p.takeTurn(t) {
		t.stopOutgoing()
	}
}

// stopOutgoing stops a task that was kept running while it waited for its replacement on another node.
func (t *task) stopOutgoing() {
	t.outgoing = false
	t.stop()
}

// maxReplacementFailures is how many replacement tasks in a row may fail before the task that must leave its
// node is stopped anyway. A single failure may be transient.
const maxReplacementFailures = 3

// replacementFailed reports whether a replacement task is not going to run, because it is unschedulable, has
// failed permanently, or has failed too often.
func (p *movePlanner) replacementFailed(next, last *task) bool {
	if next.sidecarFailure != "" {
		return true
	}
	if next.over() {
		return !policyOf(p.revision(next)).restarts(next, p.stable(next))
	}
	return p.unschedulable(next) && !p.mayFitSoon(next) || next.Failures >= last.Failures+maxReplacementFailures
}

// mayFitSoon reports whether an unschedulable task may get a node soon, because an eligible node has an
// unresponsive engine. That state is short: either the engine recovers or the node is marked down within
// seconds.
func (p *movePlanner) mayFitSoon(t *task) bool {
	q := p.request(t.Revision)
	return slices.ContainsFunc(p.nodesWithoutEngine(), func(n *api.Node) bool { return scheduler.Eligible(n, q) })
}

// nodesWithoutEngine returns the nodes that are ready and active but whose engine does not respond. There are
// few such nodes, and they are looked up once per planning pass.
func (p *movePlanner) nodesWithoutEngine() []*api.Node {
	if p.silent == nil {
		p.silent = []*api.Node{}
		for n := range p.nodes {
			if n.NoEngine && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
				p.silent = append(p.silent, n)
			}
		}
	}
	return p.silent
}
