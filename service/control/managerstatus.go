package control

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ManagerStatus returns whether a manager is the leader and whether it is reachable. It returns nil for a worker.
func (c *Control) ManagerStatus(n *api.Node) *swarm.ManagerStatus {
	if n.Role != swarm.NodeRoleManager {
		return nil
	}
	status := &swarm.ManagerStatus{Addr: n.OuterAddr(), Reachability: swarm.ReachabilityUnknown}
	if c.Members != nil {
		status.Leader = c.Members.Leader() == n.ID
		status.Reachability = swarm.ReachabilityUnreachable
		if c.Members.Reachable(n.ID) {
			status.Reachability = swarm.ReachabilityReachable
		}
	}
	return status
}
