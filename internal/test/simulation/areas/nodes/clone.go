package nodes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// refusalTime is how long it may take without faults until the second machine with an identity is refused.
	refusalTime = 20 * time.Second
	// takeoverTime is how long it may take without faults until a moved machine has the identity of the previous one.
	takeoverTime = 45 * time.Second
)

func (a *area) cloneActions() []play.Action {
	return []play.Action{
		{Name: "host-clone", Weight: 3, Draw: a.drawClone, Do: a.exclusive(a.clone)},
		{Name: "host-move", Weight: 2, Draw: a.drawMove, Do: a.exclusive(a.move)},
	}
}

func (a *area) drawClone(d *play.Draft) (story.Args, bool) {
	args := story.NewArgs("host", a.drawHost(d), "boot", d.Between(0, 8*time.Second))
	args = sometimes(d, args, 0.3, "reboot", true)
	return sometimes(d, args, 0.6, "join", true), true
}

// clone copies the disk of a host, and boots the copy after the time in "boot". With "join", the clone then becomes a
// node of its own. Otherwise it is switched off.
func (a *area) clone(r *play.Run, args story.Args) {
	h, _, ok := a.pick(r, args.Get("host"))
	if !ok || len(r.Hosts()) >= maxHosts {
		return
	}
	clone, epoch := h.Clone(), r.State().Cluster().RootCA.Epoch
	a.retire(r, clone)
	time.Sleep(args.Duration("boot"))
	if !a.bootDuplicate(r, clone, h, epoch) {
		return
	}
	if args.Bool("reboot") {
		clone.Unplug()
		plugIn(clone)
		checkRefused(r, clone, h)
	}
	if !args.Bool("join") {
		clone.Unplug()
		return
	}
	a.planJoin(clone, swarm.NodeRoleWorker)
	a.join(r, clone)
}

// bootDuplicate boots a host with the identity of a working host, and reports whether it was refused. The manual
// promises nothing for a duplicate that cannot reach the leader, so the duplicate is on only while there is no fault.
// It also cannot reach the leader if the root CA is no longer that of the epoch in which the duplicate last ran, or
// if its disk has the IP address of no current manager.
func (a *area) bootDuplicate(r *play.Run, duplicate, holder *world.Host, epoch uint64) (isRefused bool) {
	isDisturbed := func() bool { return r.Facts.UnplannedFaultSince(time.Now().Add(-5 * time.Second)) }
	time.Sleep(37 * time.Millisecond) // A fault in the next step of the story has begun by then.
	isHealthy := func() bool {
		return !isDisturbed() && isReady(r, holder) && holder.DaemonResponds() && !a.hasLockedManager(r)
	}
	if !world.Until(calmAfter, isHealthy) {
		return false
	}
	if _, isStable := a.awaitManagers(r); !isStable || isDisturbed() {
		return false
	}
	began := time.Now()
	knewManager := knowsManager(r, duplicate)
	duplicate.SetOutsider(true)
	duplicate.Plug()
	for membership.LoadRefusal(duplicate.DataDir) == nil {
		if isDisturbed() || time.Since(began) > refusalTime {
			switch {
			case !isCalm(r, began) || r.State().Cluster().RootCA.Epoch != epoch:
			case knewManager:
				r.Violationf(cloneChecker, "%s has had the identity of %s for %s, and was not refused", duplicate.Name, holder.Name, refusalTime)
			case !knowsManager(r, holder):
				r.Violationf(cloneChecker, "%s has not saved the IP address of a current manager within %s", holder.Name, refusalTime)
			}
			duplicate.Unplug()
			return false
		}
		time.Sleep(50 * time.Millisecond)
	}
	time.Sleep(3 * time.Second)
	checkRefused(r, duplicate, holder)
	return true
}

// knowsManager reports whether the manager list on the disk of a host has the address of a current manager.
func knowsManager(r *play.Run, h *world.Host) bool {
	saved := h.Identity().Managers
	for n := range r.State().Nodes.All() {
		if isManager(n) && slices.ContainsFunc(saved, func(p swarm.Peer) bool { return p.Addr == n.Addr }) {
			return true
		}
	}
	return false
}

// checkRefused requires that a duplicate runs no task, and that the holder has kept the identity.
func checkRefused(r *play.Run, duplicate, holder *world.Host) {
	r.Reach("checked: a clone was refused")
	n, exists := nodeOf(r, holder)
	switch {
	case membership.LoadRefusal(holder.DataDir) != nil || !exists || n.Description.Hostname != holder.Name:
		r.Violationf(cloneChecker, "%s has lost its identity to %s, although it was connected to the leader", holder.Name, duplicate.Name)
	case slices.ContainsFunc(duplicate.Engine.Containers(), func(c engine.Container) bool { return c.Running && !c.Stopping }):
		r.Violationf(cloneChecker, "%s was refused as a clone of %s, but runs a container", duplicate.Name, holder.Name)
	case duplicate.Raft().State != "" && duplicate.Raft().State != "Shutdown":
		r.Violationf(cloneChecker, "%s was refused as a clone of %s, but takes part in raft", duplicate.Name, holder.Name)
	}
}

func (a *area) drawMove(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	return sometimes(d, story.NewArgs("host", a.drawHost(d)), 0.5, "return", true), true
}

// move switches a host off, and boots a copy of its disk, which must take over the node. With "return", the original
// boots again, and must be refused.
func (a *area) move(r *play.Run, args story.Args) {
	h, n, ok := a.pickSpare(r, args.Get("host"))
	if !ok || len(r.Hosts()) >= maxHosts {
		return
	}
	began, epoch := time.Now(), r.State().Cluster().RootCA.Epoch
	defer a.beginDowntime(r, h)()
	a.retire(r, h)
	h.Unplug()
	moved, was := h.Clone(), a.member(h)
	a.edit(moved, func(m *member) { m.role = was.role })
	defer a.beginDowntime(r, moved)()
	isAfterRecovery := r.Facts.HeldSince(began.Add(-reconnectTime), play.Fact{Kind: play.StateReplaced})
	mustReconnect := isAfterRecovery && !knowsManager(r, moved)
	moved.Plug()
	if mustReconnect {
		// The node has moved before its first session with the new manager, so neither knows the other's IP address.
		// The manual prescribes this command for such a node.
		retry(r, recoveryTime, func() bool {
			return isReady(r, moved) || runOn(moved, "swarm", "reconnect", leader(r).Addr.String()).OK()
		})
	}
	if !world.Until(takeoverTime, func() bool { return isReady(r, moved) }) {
		if isCalm(r, began) {
			r.Violationf(cloneChecker, "%s has not taken over node %s from %s, which is off", moved.Name, n.ID, h.Name)
		}
		return
	}
	r.Reach("checked: a moved machine took over")
	if args.Bool("return") && a.bootDuplicate(r, h, moved, epoch) {
		h.Unplug()
	}
}
