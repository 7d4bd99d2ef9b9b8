package orchestrator

import (
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// errGroupWait is returned for a task that waits for the plan of another member. It is not shown as a reason.
var errGroupWait = errors.New("waiting for another service of the group")

// reserveForSidecars adjusts what the placed tasks of a main service reserve for their sidecars. It returns an error if
// a node does not suit the sidecars, so that the service is planned again when resources are freed.
func (t *leaderState) reserveForSidecars(v *store.View, p *planner) (err error) {
	var want api.Reservation
	if p.group != nil && !p.sidecar() {
		want = sidecarsRequest(v, p.service).ForSidecars
	}
	for _, s := range p.slots {
		for _, task := range s.tasks {
			if task.before == nil || task.NodeID == "" || !task.wanted() {
				continue
			}
			if task.Group != nil && task.Group.Reserved != want && t.nodes.RefusalToGrow(task.Task, want) == "" {
				task.reserve(want)
			}
			if task.SidecarReservation() != task.before.SidecarReservation() {
				t.free(t.nodes.RemoveTask(task.ID))
				t.nodes.SetTask(task.Task, p.revisions[task.Revision])
			}
			if p.unsuited(task) {
				err = errGroupWait
			}
		}
	}
	return err
}

// reserve records what a task reserves for its sidecars, if it has any.
func (t *task) reserve(amount api.Reservation) {
	if t.Group != nil {
		g := *t.Group
		g.Reserved = amount
		t.edit().Group = &g
	}
}

// fitsOn reports whether a task can be placed on a node that it prefers, such as the node where sidecars of its slot still run.
func (pl *placer) fitsOn(nodeID string) bool {
	if nodeID == "" {
		return false
	}
	q := pl.pass.Request()
	return q.Avoid[nodeID] == 0 && pl.term.nodes.RefusalAt(q, nodeID) == ""
}

// placeOn places a task on a node that the scheduling pass has not chosen.
func (pl *placer) placeOn(t *task, nodeID string) ([]swarm.GenericResource, error) {
	generic, err := pl.pass.PlaceOn(&api.Task{Meta: t.Meta, Home: nodeID})
	pl.pass = pl.term.nodes.Pass(pl.pass.Request()) // The order of the nodes in the old pass is out of date.
	return generic, err
}

// placeWithPreviousSidecars places a main service's task that no node accepts, for the revisions that its sidecars are
// being updated from. Otherwise a sidecar's update that waits for a node would keep the whole group down after a crash.
func (pl *placer) placeWithPreviousSidecars(p *planner, t *task, pin pin) (spot placement, ok bool) {
	if t.Group == nil || p.sidecar() || pin.wait || len(t.slot.wanted()) > 1 {
		return spot, false
	}
	_, allowed := pl.requestWith(pin)
	if !allowed || slices.ContainsFunc(t.slot.tasks, func(o *task) bool { return o.outgoing && p.movesOnlyForSidecar(o) }) {
		return spot, false
	}
	v, nodes := pl.term.leases.view, pl.term.nodes
	q, _ := ownRequest(v, p.revision(t)) // The placer has already parsed the revision.
	addSidecars(v, p.service, &q, revisionBeforeUpdate)
	addAffinity(v, p.service, &q)
	pass := nodes.Pass(pin.restrict(v, q))
	var err error
	spot.nodeID, spot.forSidecars = t.Home, q.ForSidecars
	if id := p.placing.nodeOfSidecars(t); id != "" && nodes.RefusalAt(pass.Request(), id) == "" {
		spot.nodeID = id
	}
	if id := HeldOn(v, t.Task); id != "" {
		spot.nodeID = id
	}
	if spot.nodeID != "" {
		spot.generic, err = pass.PlaceOn(&api.Task{Meta: t.Meta, Home: spot.nodeID})
	} else {
		spot.nodeID, spot.generic, err = pass.Place(t.Task)
	}
	if err == nil {
		pl.pass = nodes.Pass(pl.pass.Request())
	}
	return spot, err == nil
}

// placeSidecar places a sidecar's task on the node of its owner's task.
func (pl *placer) placeSidecar(p *planner, t *task, pin pin) (nodeID string, err error) {
	name, owner := p.revision(t).Spec.Labels[api.SidecarOfLabel], t.slot.owner
	if t.OneOff != nil {
		owner = p.placing.ownerForOneOff(pin)
	}
	switch {
	case owner == nil || p.fromBeforeGroup(t.Task):
		return "", fmt.Errorf("its owner %s has no running task", name)
	case owner.NodeID == "" && owner.Status.Err != "" && !inBackoff(owner):
		return "", api.WithReason(errors.New(owner.Status.Err), owner.StatusReason())
	case owner.NodeID == "":
		return "", errGroupWait
	}
	if err := pin.refusal(); err != nil {
		return "", err
	}
	q, ok := pl.requestWith(pin)
	if !ok {
		pl.term.dirty[t.ServiceID] = true
		return "", errVolumeWait
	}
	why, reserved := pl.roomForSidecar(p, t, owner)
	if reserved {
		why = pl.term.nodes.PlaceBeside(q, t.Task, owner.NodeID)
	}
	switch {
	case why != "":
		node := nodeName(pl.term.leases.view, owner.NodeID)
		err := fmt.Errorf("%s (its owner %s runs on %s: %s)", scheduler.NoSuitableNode, name, node, why)
		return "", api.WithReason(err, api.Reason{Code: api.ReasonNoSuitableNode})
	case !reserved:
		return "", errGroupWait
	}
	p.attach(t, owner)
	return owner.NodeID, nil
}

// roomForSidecar reports whether the task of the main service has reserved room for a sidecar's task. If it has not,
// refusal says why it cannot. A restarted task has the room of the task that it replaces.
func (pl *placer) roomForSidecar(p *planner, t *task, owner *api.Task) (refusal string, reserved bool) {
	v, q := pl.term.leases.view, pl.pass.Request()
	if q.NanoCPUs+q.Memory == 0 || t.RestartCount > 0 || t.OneOff != nil {
		return "", true
	}
	main, ok := owner, true
	for ok && main.ServiceID != p.group.main.ID && main.Sidecar != nil {
		main, ok = v.Tasks.Get(main.Sidecar.Owner)
	}
	if !ok {
		return "", false
	}
	want := sidecarsRequest(v, p.group.main).ForSidecars
	if main.SidecarReservation().Covers(want) {
		return "", true
	}
	return pl.term.nodes.RefusalToGrow(main, want), false
}

// ownerForOneOff returns the owner's task that a one-off task of a sidecar runs beside, or nil if there is none. It avoids
// the tasks that an update is about to replace, because the command would be stopped with them.
func (p *placementView) ownerForOneOff(pin pin) *api.Task {
	i := slices.IndexFunc(p.slots, func(s *slot) bool {
		if s.owner == nil || !s.ownerMayRun() || p.nodeLost(&task{Task: s.owner}) || p.group.owner.willReplace(s.owner) {
			return false
		}
		return pin.nodeID == "" || pin.nodeID == s.owner.NodeID
	})
	if i < 0 {
		return nil
	}
	return p.slots[i].owner
}
