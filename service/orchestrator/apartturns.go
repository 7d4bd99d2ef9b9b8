package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The members of an anti-affinity group take turns: each planned stop of a healthy task first calls takeTurn. Nothing is
// stored for that. A member that was told to stop is down in the store, so the next round, or the next leader, waits for it.

// turnRetry is how often a member that waits for its turn is planned again.
const turnRetry = time.Second

// apartInput is the part of a plan's input that describes the anti-affinity group of the service or of its main service.
type apartInput struct {
	mainID string
	// members reads the group on demand. All plans of a round share the result, so that they see each other's stops.
	members func() []apartMember
}

// apartOf returns nil for a service that is in no anti-affinity group.
func (t *leaderState) apartOf(v *store.View, s *api.Service, now time.Time) *apartInput {
	if s == nil {
		return nil
	}
	main := v.MainOf(s)
	key := api.ApartKey(main.Spec.Labels)
	if key == "" {
		return nil
	}
	return &apartInput{mainID: main.ID, members: func() []apartMember {
		if t.apartGroups[key] == nil {
			t.apartGroups[key] = apartMembers(v, main, now)
		}
		return t.apartGroups[key]
	}}
}

// takeTurn reports whether an update or a move may stop a task now. If so, the caller must stop the task.
func (p *draft) takeTurn(t *task) bool {
	if p.apart == nil || !p.isOnlyHealthyTask(t) {
		return !p.awaitsDependents(t)
	}
	members, own := p.apart.members(), api.ServiceSlot{ServiceID: p.apart.mainID, Slot: t.Slot}
	for _, m := range members {
		if m.ServiceSlot == own {
			continue
		}
		if state := p.obstacle(m, t.NodeID); state != "" {
			t.slot.waitForTurn(m.waitMessage(state), api.ReasonWaitsForMember)
			p.replanAt(p.now.Add(turnRetry))
			return false
		}
	}
	if p.awaitsDependents(t) {
		return false
	}
	if i := slices.IndexFunc(members, func(m apartMember) bool { return m.ServiceSlot == own }); i >= 0 {
		members[i].outage = "is stopping"
	}
	return true
}

// isOnlyHealthyTask reports whether stopping a task would take its slot down.
func (p *serviceView) isOnlyHealthyTask(t *task) bool {
	works := func(o *task) bool { return isHealthy(o.Task) && !p.nodeLost(o) }
	return works(t) && !slices.ContainsFunc(t.slot.tasks, func(o *task) bool { return o != t && works(o) })
}

// obstacle returns the state of a member that keeps another member on a node from stopping, or "". A new task must have
// run for the monitor period, because a version that crashes after a second would otherwise reach the next member.
func (p *serviceView) obstacle(m apartMember, nodeID string) string {
	if m.blocks(nodeID) {
		return m.outage
	}
	if m.serving == nil {
		return ""
	}
	monitor := defaultMonitor
	if c := m.service.Spec.UpdateConfig; c != nil && c.Monitor > 0 {
		monitor = min(c.Monitor, maxLastTaskWait)
	}
	if _, waits := p.periodEnd(p.runningSince(m.serving.ID), monitor); waits {
		return "has just started"
	}
	return ""
}

// showTurnWait records in a prepared task's status which member or dependent it waits for, and removes that message afterwards.
func showTurnWait(t *task) {
	why := t.slot.turnWait
	if t.Status.State != swarm.TaskStateReady || t.Status.Err == why {
		return
	}
	code := t.StatusReason().Code
	isShown := code == api.ReasonWaitsForMember || code == api.ReasonWaitsForDependent
	if isShown || why != "" && (t.Status.Err == "" || code == api.ReasonWaitsForWriter) {
		t.edit().SetError(why, api.Reason{Code: t.slot.turnCode})
	}
}

// stopsForMove reports whether a planned move of a volume waits for the tasks to stop, and no volume has an urgent reason
// to stop them.
func (p pin) stopsForMove() bool {
	return !p.wait && slices.ContainsFunc(p.volumes, func(vol *api.Volume) bool {
		return vol.Operation != nil && vol.Operation.Kind == api.OperationMove && vol.Operation.Phase == api.PhaseStopping
	})
}
