package nodes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// reconnectTime is how long nodes may need to find a manager that was restored or forced to continue alone. The
	// manual promises half a minute.
	reconnectTime = 35 * time.Second
	// recoveryTime is how long the operator repeats a recovery that faults interrupt.
	recoveryTime = 3 * time.Minute
)

func (a *area) recoveryActions() []play.Action {
	return []play.Action{{Name: "quorum-lost", Weight: 3, Draw: a.drawQuorumLoss, Do: a.exclusive(a.loseQuorum)}}
}

func (a *area) drawQuorumLoss(d *play.Draft) (story.Args, bool) {
	a.needManagers(d, play.OneOf(d, 2, 3))
	a.needService(d)
	a.planned.extraWorkers += a.plannedManagers(d) / 2
	a.planned.extraManagers = 1 - d.Managers
	args := story.NewArgs("survivor", play.OneOf(d, "leader", "follower", a.drawHost(d)), "after", d.Between(0, 15*time.Second))
	return sometimes(d, args, 0.75, "return", "one", "all"), true
}

// loseQuorum switches all managers but one off, and follows "No leader" in the manual. With "return", one or all of the
// lost managers come back afterward.
func (a *area) loseQuorum(r *play.Run, args story.Args) {
	managers, isStable := a.awaitManagers(r)
	if !isStable {
		return
	}
	survivor := r.Pick(args.Get("survivor"))
	if !slices.Contains(managers, survivor) {
		survivor = leader(r)
	}
	lost := slices.DeleteFunc(managers, func(h *world.Host) bool { return h == survivor })
	began, before := time.Now(), r.State()
	defer a.beginDowntime(r, survivor)()
	for _, h := range lost {
		defer a.beginDowntime(r, h)()
		a.retire(r, h)
		h.SetOutsider(true)
		h.Unplug()
	}
	time.Sleep(args.Duration("after"))

	// The survivor may not have the last commits, so the state can go back.
	endReplacement := r.Facts.Begin(play.Fact{Kind: play.StateReplaced})
	known := survivor.OwnState()
	if !retry(r, recoveryTime, func() bool { return runOn(survivor, "swarm", "init", "--force-new-cluster").OK() }) {
		r.Violationf(restoreChecker, "%s cannot continue as the only manager", survivor.Name)
		return
	}
	if known != nil && known.Index >= before.Index {
		checkNodesKept(r, known)
	}
	a.reconnectNodes(r, survivor, began, false)
	endReplacement()

	switch {
	case args.Get("return") == "all" && len(lost) > 1:
		a.rejoinFormerManagers(r, lost)
	case args.Has("return") && len(lost) > 0:
		a.returnAlone(r, lost[0])
	}
	a.removeStaleNodes(r)
}

// checkNodesKept requires that a manager that continues alone still has all nodes, and the other managers as workers.
func checkNodesKept(r *play.Run, before *store.View) {
	r.Reach("checked: a manager continued alone")
	after := r.State()
	for old := range before.Nodes.All() {
		n, exists := after.Nodes.Get(old.ID)
		if !exists || isManager(n) != (n.ID == leader(r).NodeID()) {
			r.Violationf(restoreChecker, "node %s is missing or has the wrong role after --force-new-cluster", old.Description.Hostname)
		}
	}
}

// reconnectNodes waits until the nodes have found the cluster's only manager. A node that the manager's state does not have
// leaves and joins again. So does a node that stays down if the root CA was rotated, which is then no violation.
func (a *area) reconnectNodes(r *play.Run, manager *world.Host, began time.Time, rootChanged bool) {
	var known []*world.Host
	for _, h := range a.workingHosts(r) {
		a.edit(h, func(m *member) { m.role = swarm.NodeRoleWorker })
		if _, exists := nodeOf(r, h); exists {
			known = append(known, h)
		} else {
			a.retire(r, h)
			a.planJoin(h, swarm.NodeRoleWorker)
		}
	}
	a.edit(manager, func(m *member) { m.role = swarm.NodeRoleManager })
	isMissing := func(h *world.Host) bool { return !isReady(r, h) || !followsEpochOf(h, manager) }
	world.Until(reconnectTime, func() bool { return !slices.ContainsFunc(known, isMissing) })
	for _, h := range known {
		switch {
		case !isMissing(h) || h == manager:
		case rootChanged:
			a.retire(r, h)
			a.planJoin(h, swarm.NodeRoleWorker)
		case hasMovedSinceState(r, h):
			// Neither side may know the other's IP address. The manual prescribes this command for such a node.
			reconnect := func() bool { return !isMissing(h) || runOn(h, "swarm", "reconnect", manager.Addr.String()).OK() }
			if !retry(r, recoveryTime, reconnect) && isCalm(r, began) {
				r.Violationf(restoreChecker, "%s cannot reconnect to the new manager %s within %s", h.Name, manager.Name, recoveryTime)
			}
		case isCalm(r, began):
			r.Violationf(restoreChecker, "%s has not found the new manager %s within %s", h.Name, manager.Name, reconnectTime)
		}
	}
	for _, h := range r.Hosts() {
		if a.member(h).mustJoin && h.NodeID() != "" && a.member(h).staleID == "" {
			a.planJoin(h, swarm.NodeRoleWorker) // Its join was not complete when the managers were lost.
		}
		if !h.IsUnplugged() {
			a.join(r, h)
		}
	}
}

// hasMovedSinceState reports whether the cluster's state has the node of a host on another host, and so at another IP address.
func hasMovedSinceState(r *play.Run, h *world.Host) bool {
	n, exists := nodeOf(r, h)
	return exists && n.Description.Hostname != h.Name
}

// followsEpochOf reports whether a host knows the epoch in which a manager leads. The status of the host's node does not
// show that, because the status may be from the time before the recovery.
func followsEpochOf(h, manager *world.Host) bool {
	epoch := cluster.EpochOf(manager.Raft().Term)
	return epoch != 0 && h.Identity().Epoch >= epoch
}

// returnAlone boots a lost manager, which must become a worker without help.
func (a *area) returnAlone(r *play.Run, h *world.Host) {
	began := time.Now()
	h.Plug()
	a.edit(h, func(m *member) { m.role = swarm.NodeRoleWorker })
	isWorker := world.Until(reconnectTime, func() bool { return isReady(r, h) && followsEpochOf(h, leader(r)) && !hasManagerFiles(h) })
	if !isWorker && isCalm(r, began) {
		r.Violationf(restoreChecker, "the former manager %s has come back alone, but has not become a worker within %s", h.Name, reconnectTime)
	}
	a.reinstate(h)
}

// rejoinFormerManagers follows "Former managers" in the manual: each one leaves, and joins the new cluster.
func (a *area) rejoinFormerManagers(r *play.Run, former []*world.Host) {
	for _, h := range former {
		h.Plug()
	}
	time.Sleep(8 * time.Second)
	for _, h := range former {
		a.planJoin(h, swarm.NodeRoleWorker)
		a.join(r, h)
	}
}

// removeStaleNodes removes the nodes that no working host has the identity of, and reports whether none is left.
func (a *area) removeStaleNodes(r *play.Run) bool {
	inUse := map[string]bool{}
	for _, h := range r.Hosts() {
		if m := a.member(h); a.isWorking(h) || m.mustJoin && h.NodeID() != m.staleID {
			inUse[h.NodeID()] = true
		}
	}
	isDone := true
	for n := range r.State().Nodes.All() {
		if !inUse[n.ID] && !removeNode(r, n.ID) {
			isDone = false
		}
	}
	return isDone
}
