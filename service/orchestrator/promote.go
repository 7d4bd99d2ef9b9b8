package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// startPlanner decides when a prepared task may run: after its backoff, after the old task, and with the lease or the
// volume that it needs.
type startPlanner struct{ *draft }

// promote sets the desired state of prepared tasks to running, once their restart backoff has passed and the
// task that they replace has exited. Only one task runs in a slot at a time, unless the update order is
// start-first.
func (p *startPlanner) promote() {
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.NodeID == "" && t.DesiredState == swarm.TaskStateRunning && (p.waitsForOld(s, t) || p.blockedByWriter(s, t)) {
				// The node of the replaced task was down and has come back. The new task must wait, because
				// it could be scheduled on the same node as the old task.
				t.holdBack()
			}
			showTurnWait(t)
			p.limitDataWork(t)
			if t.over() || p.heldByVolumes(t) || t.DesiredState != swarm.TaskStateReady || p.standsBy(t) {
				continue
			}
			if p.waitsToRestart(t) {
				p.replanAt(t.NotBefore)
				p.showBackoff(t)
				continue
			}
			if s.turnWait != "" && t.Status.State == swarm.TaskStateReady && (p.blockedByOld(s, t) || p.blockedByWriter(s, t)) {
				if t.StartBy != nil {
					t.edit().StartBy = nil // The wait for another member must not count toward the start timeout.
				}
				continue
			}
			if p.waitsForLease(t) || !s.ownerMayRun() {
				continue
			}
			p.showWriter(s, t)
			if p.waitsForOld(s, t) {
				continue
			}
			limit := p.service.Settings().StartTimeout
			if p.blockedByOld(s, t) || p.blockedByWriter(s, t) {
				if limit > 0 && t.StartBy == nil { // set a deadline, so that an update does not wait forever for free resources
					t.edit().StartBy = new(p.now.Add(limit))
				}
				continue
			}
			t.markOneWriter(p.pin(t))
			n := t.edit()
			n.DesiredState, n.Leased = swarm.TaskStateRunning, p.fenced && p.needsLease(t)
			if limit > 0 {
				n.StartBy = new(p.now.Add(limit))
			}
			t.setMayConvert(p.mayConvertData(s, t))
			if inBackoff(n) {
				n.ClearError()
			}
		}
	}
}

// waitsForOld reports whether t must wait for another task in its slot to exit before t may run.
func (p *startPlanner) waitsForOld(s *slot, t *task) bool {
	return slices.ContainsFunc(s.tasks, func(o *task) bool { return p.stopping(o) && !p.besideRun(t, o) })
}
