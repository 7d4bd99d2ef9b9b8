package nodes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// restartTime is how long the operator waits for a node after the restart of its daemon.
const restartTime = 20 * time.Second

func (a *area) upgradeActions() []play.Action {
	return []play.Action{
		{Name: "cluster-upgrade", Weight: 4, Draw: a.drawUpgrade, Do: a.exclusive(a.upgrade)},
	}
}

func (a *area) drawUpgrade(d *play.Draft) (story.Args, bool) {
	a.needService(d)
	return story.NewArgs("pause", d.Between(0, 3*time.Second)), true
}

// upgrade follows "Upgrades" in the manual. All hosts run the same code before and after it.
func (a *area) upgrade(r *play.Run, args story.Args) {
	hosts := a.upgradeOrder(r)
	before := a.noteContainers(r)
	for _, h := range hosts {
		a.install(r, h)
		time.Sleep(args.Duration("pause"))
	}
	a.checkContainers(r, before, len(hosts), "the upgrade")
}

// upgradeOrder returns first the managers, with the leader last among them, and then the workers.
func (a *area) upgradeOrder(r *play.Run) []*world.Host {
	rank := func(h *world.Host) int {
		switch n, exists := nodeOf(r, h); {
		case h == leader(r):
			return 1
		case exists && n.Role == swarm.NodeRoleManager:
			return 0
		}
		return 2
	}
	hosts := a.workingHosts(r)
	slices.SortStableFunc(hosts, func(x, y *world.Host) int { return rank(x) - rank(y) })
	return hosts
}

// install restarts a host's daemon, and waits until the node is ready.
func (a *area) install(r *play.Run, h *world.Host) {
	defer a.beginDowntime(r, h)()
	h.StopDaemon()
	h.StartDaemon()
	time.Sleep(time.Second)
	world.Until(restartTime, func() bool {
		n, exists := nodeOf(r, h)
		return exists && isReady(r, h) && (n.Role == swarm.NodeRoleWorker || h.Raft().LeaderID != "")
	})
}
