package nodes

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// roleChangeTime is how long a change of role may take without faults.
const roleChangeTime = 15 * time.Second

func (a *area) roleActions() []play.Action {
	return []play.Action{
		{Name: "node-promote", Weight: 3, Draw: a.drawPromote, Do: a.shared(a.promote)},
		{Name: "node-demote", Weight: 3, Draw: a.drawDemote, Do: a.shared(a.demote)},
		{Name: "node-demote-in-outage", Weight: 1, Draw: a.drawDemoteInOutage, Do: a.exclusive(a.demoteInOutage)},
	}
}

func (a *area) drawPromote(d *play.Draft) (story.Args, bool) {
	if a.plannedWorkers(d) < 1 {
		return nil, false
	}
	a.needService(d)
	a.planned.extraWorkers--
	a.planned.extraManagers++
	return story.NewArgs("host", "worker"), true
}

func (a *area) drawDemote(d *play.Draft) (story.Args, bool) {
	if a.plannedManagers(d) > 1 {
		a.planned.extraWorkers++
		a.planned.extraManagers--
	} else if d.Chance(0.7) { // The demotion of the last manager is refused, so it is drawn less often.
		return nil, false
	}
	a.needService(d)
	return story.NewArgs("host", play.OneOf(d, "leader", "follower")), true
}

func (a *area) drawDemoteInOutage(d *play.Draft) (story.Args, bool) {
	a.needManagers(d, 3)
	return story.NewArgs("off", play.OneOf(d, "leader", "follower"), "after", d.Between(3*time.Second, 8*time.Second)), true
}

func (a *area) promote(r *play.Run, args story.Args) {
	a.changeRole(r, args.Get("host"), swarm.NodeRoleManager)
}

func (a *area) demote(r *play.Run, args story.Args) {
	a.changeRole(r, args.Get("host"), swarm.NodeRoleWorker)
}

// changeRole promotes or demotes a node, and requires that the cluster keeps its quorum and its containers.
func (a *area) changeRole(r *play.Run, word string, role swarm.NodeRole) {
	h, _, ok := a.pick(r, word)
	if !ok {
		return
	}
	began, before := time.Now(), a.noteContainers(r)
	if !a.setRole(r, h, role) {
		return
	}
	if !awaitLeader(r) && isUndisturbed(r, began) {
		r.Violationf(quorumChecker, "the cluster has no leader after %s became a %s", h.Name, role)
	}
	a.checkContainers(r, before, 0, "the change of the role of "+h.Name)
}

// setRole promotes or demotes a node, waits for the change, and reports whether the command has succeeded.
func (a *area) setRole(r *play.Run, h *world.Host, role swarm.NodeRole) bool {
	var change int
	a.edit(h, func(m *member) {
		m.role = ""
		m.roleChanges++
		change = m.roleChanges
	})
	verb := "promote"
	if role == swarm.NodeRoleWorker {
		verb = "demote"
	}
	if !run(r, "node", verb, h.NodeID()).OK() {
		return false
	}
	a.edit(h, func(m *member) {
		if m.roleChanges == change {
			m.role = role
		} else {
			m.role = "" // The order of overlapping commands is unknown.
		}
	})
	world.Until(roleChangeTime, func() bool {
		n, exists := nodeOf(r, h)
		switch {
		case !exists:
			return true
		case n.Spec.Role == swarm.NodeRoleManager:
			return !isNoVoter(h)
		}
		return !isManager(n) && !hasManagerFiles(h)
	})
	return true
}

// awaitLeader reports whether the managers soon answer a request that needs a quorum.
func awaitLeader(r *play.Run) bool {
	return retry(r, roleChangeTime, func() bool { return run(r, "node", "ls", "--quiet").OK() })
}

// demoteInOutage switches one manager off, and tries to demote another one. The others must keep a quorum.
func (a *area) demoteInOutage(r *play.Run, args story.Args) {
	managers, isStable := a.awaitManagers(r)
	off, _, ok := a.pick(r, args.Get("off"))
	if !isStable || !ok || len(managers) < 3 {
		return
	}
	began := time.Now()
	defer a.beginDowntime(r, off)()
	off.Unplug()
	defer off.Plug()
	time.Sleep(args.Duration("after"))
	demoted := managers[r.IntN(len(managers))]
	a.setRole(r, demoted, swarm.NodeRoleWorker)
	r.Reach("checked: a demotion while a manager was off")
	if !awaitLeader(r) && isCalm(r, began) {
		r.Violationf(quorumChecker, "the cluster has no leader after %s was demoted while %s was off", demoted.Name, off.Name)
	}
}
