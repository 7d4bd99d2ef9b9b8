package swarmimport

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
)

// promoteAll promotes all nodes to managers before the first node leaves, so that each node can later drain
// itself. Promoting a node later is unsafe. A promoted node contacts one of the managers that it has ever
// known, and if another cluster answers at that address, the node's Docker Engine drops out of the swarm
// (seen with Docker 20.10).
func (s *importer) promoteAll(ctx context.Context, old *oldSwarm) error {
	nodes, err := old.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	if remain, all := remaining(nodes, ""); remain < all {
		return nil
	}
	for _, n := range nodes {
		if n.Spec.Role == swarm.NodeRoleManager {
			continue
		}
		name := n.Description.Hostname
		fmt.Fprintf(s.Out, "Promoting %s, so that it can drain itself later\n", name)
		err := changeNode(ctx, old.Client, n.ID, func(n *swarm.NodeSpec) {
			if n.Labels == nil {
				n.Labels = map[string]string{}
			}
			n.Labels[roleLabel], n.Role = string(swarm.NodeRoleWorker), swarm.NodeRoleManager
		})
		if err != nil {
			return err
		}
		err = pollUntil(ctx, roleChangeTimeout, "promote "+name+" (promotion needs port 2377/tcp between the nodes)", func(ctx context.Context) (bool, error) {
			n, _, err := old.NodeInspectWithRaw(ctx, n.ID)
			return err == nil && n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// demoteAgain undoes promoteAll once all nodes have returned to the old cluster.
func demoteAgain(ctx context.Context, old *oldSwarm) error {
	nodes, err := old.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	if remain, all := remaining(nodes, ""); remain < all {
		return nil
	}
	for _, n := range nodes {
		if role := n.Spec.Labels[roleLabel]; role != "" {
			err := changeNode(ctx, old.Client, n.ID, func(n *swarm.NodeSpec) {
				delete(n.Labels, roleLabel)
				n.Role = swarm.NodeRole(role)
			})
			if err == nil { // Demote one node at a time, to keep the quorum.
				err = pollUntil(ctx, roleChangeTimeout, "change the node's role", func(ctx context.Context) (bool, error) {
					n, _, err := old.NodeInspectWithRaw(ctx, n.ID)
					return err == nil && n.ManagerStatus == nil && n.Status.State == swarm.NodeStateReady, err
				})
			}
			if err != nil {
				return fmt.Errorf("demote %s again: %w", n.Description.Hostname, err)
			}
		}
	}
	return nil
}
