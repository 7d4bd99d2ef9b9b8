package nodes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) removalActions() []play.Action {
	return []play.Action{
		{Name: "node-leave", Weight: 6, Draw: a.drawLeave, Do: a.exclusive(a.leave)},
		{Name: "node-evict", Weight: 2, Draw: a.drawEvict, Do: a.exclusive(a.evict)},
		{Name: "host-lost", Weight: 3, Draw: a.drawLoss, Do: a.exclusive(a.loseHost)},
		{Name: "data-dir-lost", Weight: 3, Draw: a.drawDataDirLoss, Do: a.exclusive(a.loseDataDir)},
	}
}

func (a *area) drawLeave(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	args := story.NewArgs("host", a.drawHost(d))
	args = sometimes(d, args, 0.35, "drain", "wait", "move-volumes")
	args = sometimes(d, args, 0.3, "force", true)
	args = sometimes(d, args, 0.5, "remove", "first")
	return sometimes(d, args, 0.8, "rejoin", d.Between(0, 10*time.Second)), true
}

// leave follows "Removing a node" in the manual. With "force", a manager is not demoted first. With "rejoin", the host
// joins again after that time. Its earlier node is removed after that, or before that with remove=first.
func (a *area) leave(r *play.Run, args story.Args) {
	h, n, ok := a.pick(r, args.Get("host"))
	if !ok {
		return
	}
	role := n.Spec.Role
	isForced := args.Bool("force") && a.isSpare(r, h, n)
	if !isForced && !a.makeWorker(r, h) {
		return
	}
	if args.Has("drain") {
		defer drain(r, h, args.Get("drain"))()
	}
	a.retire(r, h)
	command := []string{"swarm", "leave"}
	if isForced {
		command = append(command, "--force")
	}
	outcome := runOn(h, command...)
	if strings.Contains(outcome.Stderr, "has the last copy of") {
		outcome = runOn(h, "swarm", "leave", "--force")
	}
	if outcome.OK() {
		checkLeft(r, h)
	}
	if !args.Has("rejoin") {
		defer a.beginDowntime(r, h)() // The host still has its tasks if the command has failed.
		h.Unplug()
		removeNode(r, n.ID)
		return
	}
	a.planJoin(h, role)
	if args.Has("remove") && h.NodeID() == "" {
		removeNode(r, n.ID)
	}
	time.Sleep(args.Duration("rejoin"))
	if a.join(r, h) {
		removeNode(r, n.ID)
	}
}

// makeWorker demotes a host if necessary, and reports whether the host is a worker. If it is the last manager, a worker
// is promoted first.
func (a *area) makeWorker(r *play.Run, h *world.Host) bool {
	isWorker := func() bool {
		n, exists := nodeOf(r, h)
		return exists && !isManager(n) && a.member(h).role == swarm.NodeRoleWorker
	}
	if isWorker() {
		return true
	}
	if worker, _, ok := a.pick(r, "worker"); ok && len(leader(r).Raft().Servers) == 1 {
		a.setRole(r, worker, swarm.NodeRoleManager)
	}
	return a.setRole(r, h, swarm.NodeRoleWorker) && isWorker()
}

// drain drains a node with --wait or --move-volumes. The node's tasks may stop until end is called.
func drain(r *play.Run, h *world.Host, flag string) (end func()) {
	end = func() {}
	if flag == "move-volumes" {
		end = r.Facts.Begin(play.Fact{Kind: play.StopAsked, Host: h.Name})
	}
	// A later --move-volumes overrides the first.
	run(r, "node", "update", "--availability", "drain", "--move-volumes=false", "--"+flag, h.NodeID())
	return end
}

// checkLeft requires that a host that has left the cluster has neither an identity nor the containers of tasks.
func checkLeft(r *play.Run, h *world.Host) {
	r.Reach("checked: a host left")
	containers := h.Engine.Containers()
	if i := slices.IndexFunc(containers, func(c engine.Container) bool { return c.Labels[play.TaskLabel] != "" }); i >= 0 {
		r.Violationf(removalChecker, "%s has left the cluster, but still has the container %s", h.Name, containers[i].Name)
	}
	if id := h.NodeID(); id != "" {
		r.Violationf(removalChecker, "%s has left the cluster, but still has the node ID %s", h.Name, id)
	}
}

// removeNode removes a node whose host is gone or has another identity, and reports whether the node is gone.
func removeNode(r *play.Run, id string) bool {
	n, exists := r.State().Nodes.Get(id)
	if !exists {
		return true
	}
	if isManager(n) && !run(r, "node", "demote", id).OK() {
		return false
	}
	return run(r, "node", "rm", id).OK() || run(r, "node", "rm", "--force", id).OK()
}

// awaitDown waits until the cluster no longer has a node as ready.
func awaitDown(r *play.Run, id string) bool {
	return world.Until(time.Minute, func() bool {
		n, exists := r.State().Nodes.Get(id)
		return !exists || n.Status.State != swarm.NodeStateReady
	})
}

func (a *area) drawEvict(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	return story.NewArgs("host", a.drawHost(d), "rejoin", d.Between(0, 20*time.Second)), true
}

// evict removes a node whose host is up. The host leaves and joins again after a while.
func (a *area) evict(r *play.Run, args story.Args) {
	h, n, ok := a.pick(r, args.Get("host"))
	if !ok || !a.makeWorker(r, h) {
		return
	}
	// For the other nodes, this is like a partition: the host runs its tasks, but no longer talks to the leader.
	defer a.beginDowntime(r, h)()
	a.retire(r, h)
	a.planJoin(h, n.Spec.Role)
	run(r, "node", "rm", "--force", n.ID)
	time.Sleep(args.Duration("rejoin"))
	a.join(r, h)
}

func (a *area) drawLoss(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	args := story.NewArgs("host", a.drawHost(d), "remove", d.Between(0, 20*time.Second))
	args = sometimes(d, args, 0.25, "automatically", true)
	return sometimes(d, args, 0.9, "then", "replace", "replace", "return"), true
}

// loseHost switches a host off, and removes its node after the time in "remove". With "automatically", the label
// shoal.remove-after removes the node. Then a new host replaces the lost one, or the lost one returns and joins again.
func (a *area) loseHost(r *play.Run, args story.Args) {
	h, n, ok := a.pickSpare(r, args.Get("host"))
	if !ok {
		return
	}
	defer a.beginDowntime(r, h)()
	a.retire(r, h)
	isLabeled := args.Bool("automatically") && run(r, "node", "update", "--label-add", api.RemoveAfterLabel+"=10s", n.ID).OK()
	h.Unplug()
	time.Sleep(args.Duration("remove"))
	awaitDown(r, n.ID)
	isRemoved := func() bool {
		_, exists := r.State().Nodes.Get(n.ID)
		return !exists
	}
	if isLabeled && world.Until(15*time.Second, isRemoved) {
		r.Reach("event: a node was removed automatically")
	}
	removeNode(r, n.ID)
	switch args.Get("then") {
	case "replace":
		a.add(r, story.NewArgs("role", n.Spec.Role))
	case "return":
		if isRemoved() {
			a.planJoin(h, n.Spec.Role)
			plugIn(h)
			a.join(r, h)
		}
	}
}

// plugIn boots a host that was unplugged, and gives its daemon time to start.
func plugIn(h *world.Host) {
	h.Plug()
	time.Sleep(2 * time.Second)
}

func (a *area) drawDataDirLoss(d *play.Draft) (story.Args, bool) {
	a.needSpareHost(d)
	return story.NewArgs("host", a.drawHost(d), "rejoin", d.Between(time.Second, 20*time.Second)), true
}

// loseDataDir empties the data directory of a host, and follows "The daemon does not start" in the manual.
func (a *area) loseDataDir(r *play.Run, args story.Args) {
	h, n, ok := a.pickSpare(r, args.Get("host"))
	if !ok {
		return
	}
	defer a.beginDowntime(r, h)()
	a.retire(r, h)
	h.EmptyDataDir()
	a.planJoin(h, n.Spec.Role)
	time.Sleep(args.Duration("rejoin"))
	a.join(r, h)
	if awaitDown(r, n.ID) {
		removeNode(r, n.ID)
	}
}

// assignments is what the checker of removed nodes remembers from earlier commits.
type assignments struct {
	last  *store.View
	tasks map[string]bool // the IDs of the tasks that have had a node
}

// watchAssignments returns the hook that requires that a node gets no new task after it has left or was removed.
func (a *area) watchAssignments(r *play.Run) func(context.Context, *world.Host, *store.View) {
	a.assigned = assignments{last: store.New().View(), tasks: map[string]bool{}}
	isGone := func(view *store.View, nodeID string) bool {
		n, exists := view.Nodes.Get(nodeID)
		return !exists || n.HasLeft()
	}
	return func(_ context.Context, _ *world.Host, view *store.View) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for t := range view.Tasks.All() {
			if t.NodeID == "" || a.assigned.tasks[t.ID] {
				continue
			}
			a.assigned.tasks[t.ID] = true
			// One call can show several commits, so the node must have been gone at the previous call too.
			if isGone(a.assigned.last, t.NodeID) && isGone(view, t.NodeID) && !r.Facts.Holds(play.Fact{Kind: play.StateReplaced}) {
				r.Violationf(removalChecker, "task %s was assigned to node %s, which has left or was removed", t.ID, t.NodeID)
			}
		}
		a.assigned.last = view
	}
}
