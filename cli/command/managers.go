package command

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// managerListTimeout limits how long a warning can delay a command that has already succeeded.
	managerListTimeout = 10 * time.Second
	// voteWait is how long a manager that was just added may be listed as unreachable, because it has no vote yet.
	voteWait = 3 * time.Second
)

// CheckForLostManagers lists the managers, and calls WarnOfLostManagers.
func (c *CLI) CheckForLostManagers(ctx context.Context, api API, added ...string) {
	ctx, cancel := context.WithTimeout(ctx, managerListTimeout)
	defer cancel()
	mayBeJoining := func(n swarm.Node) bool {
		return isUnreachable(n) && n.Status.State != swarm.NodeStateDown && !slices.Contains(added, n.ID)
	}
	began := time.Now()
	for range notify.NowAndEvery(ctx, voteWait/20) {
		managers, err := api.NodeList(ctx, swarm.NodeListOptions{Filters: filters.NewArgs(filters.Arg("role", "manager"))})
		if err != nil {
			c.Warnf("cannot check whether the other managers are up: run 'shoal doctor'")
			return
		}
		if !slices.ContainsFunc(managers, mayBeJoining) || time.Since(began) > voteWait {
			c.WarnOfLostManagers(managers, added...)
			return
		}
	}
}

func isUnreachable(n swarm.Node) bool {
	return n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable
}

// WarnOfLostManagers tells a user who has added managers about the managers that still count toward the quorum
// although they do not answer. Only the user knows whether these will come back: neither an IP address nor a
// hostname identifies a machine. added has the IDs of the new managers, which may not have a vote yet.
func (c *CLI) WarnOfLostManagers(nodes []swarm.Node, added ...string) {
	managers := slices.DeleteFunc(slices.Clone(nodes), func(n swarm.Node) bool {
		return n.ManagerStatus == nil || n.Spec.Role != swarm.NodeRoleManager
	})
	for _, n := range managers {
		if problem := managerProblem(n, managers); problem != "" && !slices.Contains(added, n.ID) {
			c.Warnf("manager %[1]s (%[2]s) %[3]s, but still counts toward the quorum, so fewer of the other managers may fail. "+
				"If it is permanently lost or was replaced, remove it:\n    shoal node demote %[2]s && shoal node rm %[2]s",
				n.Description.Hostname, n.ID, problem)
		}
	}
}

// managerProblem says why a manager may be lost, or returns "".
func managerProblem(n swarm.Node, managers []swarm.Node) string {
	if isUnreachable(n) {
		return "is unreachable"
	}
	// If a machine joins again within seconds, the leader has not missed its former node yet.
	for _, other := range managers {
		isSameAddress := other.ManagerStatus.Addr == n.ManagerStatus.Addr && other.Status.Addr == n.Status.Addr
		if isSameAddress && other.CreatedAt.After(n.CreatedAt) {
			return "has the IP address of a newer manager"
		}
	}
	return ""
}
