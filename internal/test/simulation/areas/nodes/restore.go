package nodes

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// restoration is a restore of the cluster that is in progress.
type restoration struct {
	backup  *clusterBackup
	manager *world.Host
	former  []*world.Host
}

func (a *area) restoreActions() []play.Action {
	return []play.Action{
		{Name: "cluster-backup", Weight: 2, Draw: a.drawBackup, Do: a.shared(a.save)},
		{Name: "cluster-restore", Weight: 5, Draw: a.drawRestore, Do: a.exclusive(a.restore)},
	}
}

func (a *area) drawBackup(d *play.Draft) (story.Args, bool) {
	a.needService(d)
	a.planned.hasBackup = true
	return sometimes(d, nil, 0.05, "cli", true), true
}

func (a *area) drawRestore(d *play.Draft) (story.Args, bool) {
	if d.Chance(0.6) { // The backup names a home node that no longer has the newest data.
		a.needSpareHost(d)
		if s, ok := a.database(d); ok {
			args, _ := a.drawBackup(d)
			d.Add("cluster-backup", args)
			d.Add("volume-move", story.NewArgs("volume", s.Volume, "all", true))
			d.AddStep(story.Step{Wait: d.Between(2*time.Second, 6*time.Second), Action: "wait"})
		}
	}
	if !a.planned.hasBackup {
		args, _ := a.drawBackup(d)
		d.Add("cluster-backup", args)
	}
	a.planned.extraWorkers += a.plannedManagers(d) - 1
	a.planned.extraManagers = 1 - d.Managers
	args := story.NewArgs("managers", play.OneOf(d, "off", "off", "emptied", "emptied", "running"))
	switch args.Get("managers") {
	case "off":
		args = sometimes(d, args, 0.6, "return", true)
	case "emptied":
		args = args.With("on", play.OneOf(d, "leader", "leader", "follower"))
	}
	return sometimes(d, args, 0.3, "reconnect", true), true
}

// restore follows "All managers are lost" in the manual. The managers are switched off, lose their data directories, or keep
// running. The last backup is restored on a new host, or on the emptied manager that "on" means. With "all", it is the last full backup.
// With "ago", too, it is that time of the continuous backup.
func (a *area) restore(r *play.Run, args story.Args) {
	a.mu.Lock()
	b := a.backup
	a.mu.Unlock()
	if args.Bool("all") {
		b = &clusterBackup{isFull: true, began: time.Now(), managerID: leader(r).NodeID()}
		if args.Has("ago") {
			b.at = time.Now().Add(-args.Duration("ago"))
		}
	}
	former, isStable := a.awaitManagers(r)
	how := args.Get("managers")
	if b == nil || !isStable || how != "emptied" && len(r.Hosts()) >= maxHosts {
		return
	}
	began := time.Now()
	target := r.Pick(args.Get("on"))
	if how != "emptied" {
		target = r.BootHost()
	} else if !slices.Contains(former, target) {
		target = leader(r)
	}
	// The restored manager gets the ID of the backup's leader, so a worker with that ID must give it up.
	for _, h := range a.workingHosts(r) {
		if h.NodeID() == b.managerID && !slices.Contains(former, h) {
			former = append(former, h)
		}
	}
	if how == "running" && !a.checkRefusal(r, b, target) {
		return
	}
	defer a.beginDowntime(r, target)()
	for _, h := range former {
		defer a.beginDowntime(r, h)()
		a.loseManager(r, h, how)
	}
	former = slices.DeleteFunc(former, func(h *world.Host) bool { return h == target })

	endReplacement := r.Facts.Begin(play.Fact{Kind: play.StateReplaced})
	if !a.restoreUntilDone(r, &restoration{backup: b, manager: target, former: former}, how == "running") {
		r.Violationf(restoreChecker, "the backup cannot be restored on %s", target.Name)
		return
	}
	if worker, _, ok := a.pick(r, "worker"); ok && args.Bool("reconnect") {
		runOn(worker, "swarm", "reconnect", target.Addr.String())
	}
	a.mu.Lock()
	rootChanged := a.rotatingAt.After(b.began) || b.after == nil && !a.rotatingAt.IsZero() || b.after != nil && b.after.Cluster().RootCA.Rotation != nil
	a.mu.Unlock()
	a.reconnectNodes(r, target, began, rootChanged)
	if how == "running" {
		a.rejoinFormerManagers(r, former)
	}
	endReplacement()
	if args.Bool("return") {
		a.rejoinFormerManagers(r, former)
	}
	a.removeStaleNodes(r)
}

// loseManager switches a manager off or empties its data directory, or does nothing to a manager that keeps running.
func (a *area) loseManager(r *play.Run, h *world.Host, how string) {
	a.retire(r, h)
	switch how {
	case "running":
	case "emptied":
		h.EmptyDataDir()
		a.planJoin(h, swarm.NodeRoleWorker)
	default:
		h.Unplug()
	}
}

// checkRefusal requires that a backup is not restored without --force while one of its managers leads. It reports whether
// the host is still in no cluster.
func (a *area) checkRefusal(r *play.Run, b *clusterBackup, target *world.Host) bool {
	began, leading := time.Now(), leader(r)
	a.mu.Lock()
	hasRotated := !a.rotatingAt.IsZero()
	a.mu.Unlock()
	if b.after == nil || hasRotated || !isUndisturbed(r, began) {
		return true
	}
	if n, exists := b.after.Nodes.Get(leading.NodeID()); !exists || n.Role != swarm.NodeRoleManager || n.Description.Hostname != leading.Name {
		return true
	}
	// If a fault hides the leader, the restore is not refused, so it must not count as the cluster yet.
	target.SetOutsider(true)
	defer target.SetOutsider(false)
	r.Reach("checked: a restore beside a running cluster")
	if b.restoreOn(r, target, false) == nil && isCalm(r, began) {
		r.Violationf(restoreChecker, "the backup was restored on %s without --force, although %s leads the cluster", target.Name, leading.Name)
	}
	return !r.Failed()
}

// restoreUntilDone repeats a restore until its manager has made a commit.
func (a *area) restoreUntilDone(r *play.Run, restoring *restoration, force bool) bool {
	a.mu.Lock()
	a.restoring = restoring
	a.mu.Unlock()
	target := restoring.manager
	isDone := retry(r, recoveryTime, func() bool {
		if target.NodeID() == "" {
			_ = restoring.backup.restoreOn(r, target, force) // A restore that has begun continues after an error, so only its commit counts.
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.restoring == nil
	})
	a.reinstate(target)
	return isDone
}

// watchRestore returns the hook that checks the first commit of a restored manager.
func (a *area) watchRestore(r *play.Run) func(context.Context, *world.Host, *store.View) {
	return func(_ context.Context, h *world.Host, view *store.View) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.restoring == nil || a.restoring.manager != h {
			return
		}
		for _, former := range a.restoring.former {
			former.SetOutsider(true)
		}
		if b := a.restoring.backup; b.after != nil {
			checkRestored(r, b, view)
		}
		a.restoring = nil
	}
}

// checkRestored requires that a restored cluster has every object that existed throughout the backup, and no later one.
func checkRestored(r *play.Run, b *clusterBackup, restored *store.View) {
	r.Reach("checked: a cluster was restored")
	before, after, now := objectsOf(b.before), objectsOf(b.after), objectsOf(restored)
	for key, saved := range after {
		old, existed := before[key]
		if !existed || old.GetMeta().Version != saved.GetMeta().Version {
			continue
		}
		found, exists := now[key]
		if !exists {
			r.Violationf(restoreChecker, "the restored cluster does not have the %s %s", key.kind, key.id)
		} else if !changesInRecovery(saved) && encode(found) != encode(saved) {
			r.Violationf(restoreChecker, "the %s %s of the restored cluster is %s, but was %s", key.kind, key.id, encode(found), encode(saved))
		}
	}
	for key, found := range now {
		if !changesInRecovery(found) && found.GetMeta().Version > b.after.Index {
			r.Violationf(restoreChecker, "the restored cluster has a %s %s that is newer than the backup", key.kind, key.id)
		}
	}
}

// changesInRecovery reports whether the first commit of a restored manager may change an object.
func changesInRecovery(o api.Object) bool {
	return slices.Contains([]api.Kind{api.KindCluster, api.KindNode, api.KindAudit}, o.Kind())
}

type objectKey struct {
	kind api.Kind
	id   string
}

func objectsOf(view *store.View) map[objectKey]api.Object {
	all := map[objectKey]api.Object{}
	for o := range view.Objects() {
		all[objectKey{o.Kind(), o.GetMeta().ID}] = o
	}
	return all
}

func encode(o api.Object) string {
	raw, err := json.Marshal(o)
	world.Must(err)
	return string(raw)
}
