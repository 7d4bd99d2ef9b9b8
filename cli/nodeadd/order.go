package nodeadd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// inUpgradeOrder sorts hosts: first the managers, the leader last among them, then the workers.
func inUpgradeOrder(hosts []*host, nodes []swarm.Node) []*host {
	rank := func(h *host) int {
		switch node, _ := findNode(nodes, h.nodeID); {
		case node.ManagerStatus == nil:
			return 2
		case node.ManagerStatus.Leader:
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(hosts), func(a, b *host) int { return rank(a) - rank(b) })
}

// checkRestart returns an error if a node is unhealthy, or if the managers would lose their quorum without it.
// One or two healthy managers have no way to avoid that, and may restart.
func checkRestart(nodes []swarm.Node, id string) error {
	if err := checkNode(nodes, id); err != nil {
		return err
	}
	if node, _ := findNode(nodes, id); node.ManagerStatus == nil {
		return nil
	}
	var unhealthy []string
	for _, n := range nodes {
		if n.ManagerStatus != nil && checkNode(nodes, n.ID) != nil {
			unhealthy = append(unhealthy, n.Description.Hostname)
		}
	}
	managers := countManagers(nodes)
	if remaining := managers - len(unhealthy) - 1; len(unhealthy) > 0 && remaining <= managers/2 {
		return fmt.Errorf("restarting this manager would lose the quorum: first bring back %s", strings.Join(unhealthy, ", "))
	}
	return nil
}

// checkNode returns an error unless a node is Ready and, if it is a manager, reachable.
func checkNode(nodes []swarm.Node, id string) error {
	node, ok := findNode(nodes, id)
	isReachable := node.ManagerStatus != nil && node.ManagerStatus.Reachability == swarm.ReachabilityReachable
	switch {
	case !ok:
		return errors.New("the cluster does not list the node")
	case node.Status.State != swarm.NodeStateReady:
		return fmt.Errorf(`the node is %s: run "shoal doctor" there`, node.Status.State)
	case node.Spec.Role == swarm.NodeRoleManager && !isReachable:
		return errors.New(`the other managers cannot reach this manager: run "shoal doctor" there`)
	}
	return nil
}

func findNode(nodes []swarm.Node, id string) (swarm.Node, bool) {
	i := slices.IndexFunc(nodes, func(n swarm.Node) bool { return n.ID == id })
	if i < 0 {
		return swarm.Node{}, false
	}
	return nodes[i], true
}

func countManagers(nodes []swarm.Node) (count int) {
	for _, n := range nodes {
		if n.ManagerStatus != nil {
			count++
		}
	}
	return count
}
