package nodes

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// retireTimeout is how long the operator watches "node rm --drain".
const retireTimeout = 5 * time.Minute

func (a *area) retireActions() []play.Action {
	return []play.Action{{Name: "node-retire", Weight: 4, Draw: a.drawRetire, Do: a.exclusive(a.retireNode)}}
}

func (a *area) drawRetire(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	args := story.NewArgs("host", a.drawHost(d))
	args = sometimes(d, args, 0.4, "on-itself", true)
	return sometimes(d, args, 0.4, "interrupt", d.Between(100*time.Millisecond, 5*time.Second)), true
}

// retireNode runs "node rm --drain", and switches the host off. With "interrupt", a first run is interrupted after that
// time. With "on-itself", a manager runs the command on its own daemon. The action records no accepted loss, so the
// checker volume-data still requires every record.
func (a *area) retireNode(r *play.Run, args story.Args) {
	h, n, ok := a.pick(r, args.Get("host"))
	if !ok || !a.isSpare(r, h, n) {
		if args.Bool("must-succeed") {
			r.Violationf(removalChecker, "the story has no host %s that can be retired", args.Get("host"))
		}
		return
	}
	defer r.Facts.Begin(play.Fact{Kind: play.StopAsked, Host: h.Name})()
	a.edit(h, func(m *member) {
		m.role = ""
		m.roleChanges++
	})
	began, before := time.Now(), r.State()
	remove := func(timeout time.Duration) world.Outcome {
		client := r.Manager()
		if now, exists := nodeOf(r, h); exists && isManager(now) && args.Bool("on-itself") {
			client = h
		}
		return client.Run(world.Command{Args: []string{"node", "rm", "--drain", n.ID}, Timeout: timeout})
	}
	if args.Has("interrupt") {
		remove(args.Duration("interrupt"))
	}
	outcome := remove(retireTimeout)
	isRemoved := func() bool {
		_, exists := r.State().Nodes.Get(n.ID)
		return !exists
	}
	if !outcome.OK() && keepNode(r, h, n) {
		if args.Bool("must-succeed") {
			r.Violationf(removalChecker, "node rm --drain of %s has failed: %s", h.Name, outcome)
		}
		return
	}
	a.retire(r, h)
	if isCalm(r, began) {
		if !world.Until(time.Minute, func() bool { return isRemoved() && h.NodeID() == "" }) {
			r.Violationf(removalChecker, "%s has not left or was not removed after node rm --drain: %s", h.Name, outcome)
		}
		checkLeft(r, h)
		checkNothingAbandoned(r, before, h)
	}
	defer a.beginDowntime(r, h)()
	h.Unplug()
	removeNode(r, n.ID)
}

// keepNode undoes the drain of a command that has failed, and reports whether the host is still a node.
func keepNode(r *play.Run, h *world.Host, n *api.Node) bool {
	isLeaving := func() bool {
		now, exists := r.State().Nodes.Get(n.ID)
		return !exists || now.Retiring || now.HasLeft()
	}
	retry(r, recoveryTime, func() bool {
		return isLeaving() || run(r, "node", "update", "--availability", string(n.Spec.Availability), n.ID).OK()
	})
	return !isLeaving() && h.NodeID() == n.ID
}

// checkNothingAbandoned requires that the volumes and restore points are on nodes that remain, and that each volume has as
// many complete replicas as before.
func checkNothingAbandoned(r *play.Run, before *store.View, h *world.Host) {
	r.Reach("checked: a node was retired")
	now := r.State()
	for old := range before.Volumes.All() {
		vol, exists := now.Volumes.Get(old.ID)
		if !exists || vol.State != api.VolumeReady || !vol.Created || vol.Type == api.DataHostPath {
			continue
		}
		if _, isMember := now.Nodes.Get(vol.Home); !isMember && old.Home == vol.Home && isReadyIn(before, old.Home) {
			r.Violationf(removalChecker, "%s was retired with the data of volume %s", h.Name, vol.Name)
		}
		had := min(countReplicas(before, old), vol.Settings().Copies-1)
		if has := countReplicas(now, vol); has < had && vol.Operation == nil && !vol.Fresh {
			r.Violationf(removalChecker, "volume %s had %d complete replicas before %s was retired, and has %d", vol.Name, had, h.Name, has)
		}
	}
	for old := range before.RestorePoints.All() {
		p, exists := now.RestorePoints.Get(old.ID)
		isLost := old.State == api.PointComplete && (!exists || p.State == api.PointRemoving)
		if isLost && now.Releases.Len() == before.Releases.Len() {
			r.Violationf(removalChecker, "the restore point of release %d of stack %s was lost when %s was retired", old.Release, old.Stack, h.Name)
		}
	}
}

func countReplicas(v *store.View, vol *api.Volume) (count int) {
	for _, c := range vol.Copies {
		if !c.At.IsZero() && !c.Unwanted && isReadyIn(v, c.NodeID) {
			count++
		}
	}
	return count
}

func isReadyIn(v *store.View, nodeID string) bool {
	n, exists := v.Nodes.Get(nodeID)
	return exists && n.Status.State == swarm.NodeStateReady
}
