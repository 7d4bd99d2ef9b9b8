package volumes

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// allows reports whether a service's placement constraints accept a node.
func (nv NodeView) allows(svc *api.Service, nodeID string) bool {
	n := nv.get(nodeID)
	return n != nil && scheduler.Allow(orchestrator.ConstraintsOf(&svc.Spec), n)
}

func (nv NodeView) allowsAny(services []*api.Service, nodeID string) bool {
	return slices.ContainsFunc(services, func(svc *api.Service) bool { return nv.allows(svc, nodeID) })
}

// allowedNodes returns the nodes that the constraints of a volume's services and of their groups accept. Constraints that
// would leave no node are skipped, and those of writers come first.
func (nv NodeView) allowedNodes(u *Use) (ids []string) {
	nodes := slices.Collect(nv.view.Nodes.All())
	narrow := func(constraints []scheduler.Constraint) {
		left := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return !scheduler.Allow(constraints, n) })
		if len(left) > 0 {
			nodes = left
		}
	}
	for _, svc := range slices.Concat(u.Writers, u.Users) {
		narrow(orchestrator.ConstraintsOf(&svc.Spec))
	}
	for _, svc := range u.Users {
		constraints, _ := scheduler.ParseConstraints(svc.DataGroup.Constraints) // Invalid ones exclude no node.
		narrow(constraints)
	}
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// availability returns 1 for a node that accepts new tasks, and 0 for any other.
func (nv NodeView) availability(nodeID string) int {
	if nv.Up(nodeID) && nv.get(nodeID).Spec.Availability == swarm.NodeAvailabilityActive {
		return 1
	}
	return 0
}
