package clusterapi

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// ManagerAddresses returns an IP address for each manager, at which clients can try to reach its API.
func ManagerAddresses(c *control.Control) []string {
	addrs := []string{}
	for n := range c.View().Nodes.All() {
		if addr := clientAddr(n); n.Role == swarm.NodeRoleManager && !n.HasLeft() && addr != "" {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// clientAddr returns the IP address of a node for machines outside the cluster, which cannot use its WireGuard network.
func clientAddr(n *api.Node) string {
	if public := api.PublicAddrOf(n.Spec.Labels); public.IsValid() {
		return public.String()
	}
	for _, outside := range n.Underlay.Endpoints {
		if api.Public(outside.Addr()) {
			return outside.Addr().String()
		}
	}
	if len(n.Underlay.Endpoints) > 0 {
		return n.Underlay.Endpoints[0].Addr().String()
	}
	return n.Status.Addr
}
