package volumes

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// repair begins to make the decisions that shoal leaves to the operator. It goes on until the story is checked, because
// shoal finds some problems only at the next inventory or transfer.
func (a *area) repair(r *play.Run) {
	a.mu.Lock()
	a.storyEnded = time.Now()
	a.mu.Unlock()
	r.Go(func(ctx context.Context) {
		for world.Sleep(ctx, 4*time.Second) && !r.Failed() {
			for v := range r.State().Volumes.All() {
				for _, command := range a.remedies(r, v) {
					if hasRepaired(r, v, run(r, command...)) {
						break
					}
				}
			}
		}
	})
}

// hasRepaired reports whether a command has given a volume its data. The command also fails if the services then do not run.
func hasRepaired(r *play.Run, v *api.Volume, command world.Outcome) bool {
	now, exists := r.State().Volumes.Get(v.ID)
	return command.OK() || exists && now.Outcome != nil && !now.Outcome.Failed && now.Outcome.At.After(command.Began)
}

// remedies returns the commands that the manual offers for the problem of a volume, the best one first. It returns
// none for a problem that the story does not explain, so that the cluster does not converge.
func (a *area) remedies(r *play.Run, v *api.Volume) (commands [][]string) {
	var isDamaged bool
	var dataHost *world.Host
	a.edit(v.Name, func(l *ledger) {
		isDamaged = l.damage.hitHome || r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.LossAccepted, Volume: v.Name})
		dataHost = l.host
	})
	isRestored := hasHappened(r, play.StateReplaced)
	isHostGone := dataHost == nil || r.Facts.Holds(play.Fact{Kind: play.Retired, Host: dataHost.Name})
	failover := []string{"volume", "failover", "--force", v.Name}
	confirm := []string{"volume", "confirm", v.Name}
	switch {
	case v.State == api.VolumeRemoving && v.Problem != "" && hasHappened(r, play.Retired):
		return [][]string{{"volume", "rm", "--force", v.Name}}
	case v.State == api.VolumeRemoving || v.Operation != nil && v.Problem == "":
		return nil
	case len(v.Conflict) > 0 && slices.ContainsFunc(r.Hosts(), (*world.Host).IsClone):
		// A clone has the same generation as its original, so only the operator knows which data is newer.
		return homeChoices(r, v, dataHost)
	case v.Home != "" && !isReady(r.State(), v.Home) && (isDamaged || isRestored || isHostGone):
		// Only a home node that is up can confirm its data, so this case comes before the lost data.
		return homeChoices(r, v, dataHost)
	case v.Lost != "" && (isDamaged || isRestored):
		if v.Backup != nil {
			return [][]string{failover, {"volume", "restore", "--force", v.Name}, confirm}
		}
		return [][]string{failover, confirm}
	case v.Problem != "" && (isDamaged || isRestored || isHostGone):
		return homeChoices(r, v, dataHost)
	}
	return nil
}

// homeChoices returns the commands that give a volume a home, the one that keeps the most data first.
func homeChoices(r *play.Run, v *api.Volume, dataHost *world.Host) (commands [][]string) {
	if home := r.HostOfNode(v.Home); v.Problem == "" && home != nil && home.DaemonResponds() && !r.Facts.Holds(play.Fact{Kind: play.Retired, Host: home.Name}) {
		if node := home.Node(); node != nil && node.ID == v.Home {
			return nil // The home node is about to connect.
		}
	}
	choose := func(h *world.Host, flags ...string) {
		if h != nil && h.Node() != nil && isReady(r.State(), h.Node().ID) {
			commands = append(commands, append([]string{"volume", "update", "--home", h.Node().ID, v.Name}, flags...))
		}
	}
	choose(dataHost)
	commands = append(commands, []string{"volume", "failover", "--force", v.Name})
	for _, h := range r.Hosts() {
		choose(h, "--force")
	}
	return commands
}

func isReady(view *store.View, nodeID string) bool {
	n, ok := view.Nodes.Get(nodeID)
	return ok && n.Status.State == swarm.NodeStateReady
}
