package inuse

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// conflicts returns the overlaps between a node's cluster networks and IP ranges that its host uses for other
// purposes. It omits harmless overlaps, such as with a subnet that its network no longer uses.
func conflicts(s *api.NodeState, ranges []api.Range) (out []api.RangeConflict) {
	for _, n := range s.Networks {
		for _, sub := range n.Subnets {
			for _, r := range ranges {
				if r.Use == api.RangePool || !r.Prefix.Overlaps(sub.Prefix) {
					continue
				}
				c := api.RangeConflict{
					Network: n.Spec.Name, Subnet: sub.Prefix.Masked(), Range: r, Evades: n.CanAvoidRange(r, s.AddrPools),
					Tasks: tasksIn(s, n.ID, sub.Prefix, r.Prefix),
				}
				if c.Evades && c.Tasks > 0 || !c.Evades && isConflict(n, sub.Prefix, r) {
					out = append(out, c)
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b api.RangeConflict) int {
		return cmp.Or(cmp.Compare(a.Network, b.Network), a.Subnet.Addr().Compare(b.Subnet.Addr()), a.Range.Prefix.Addr().Compare(b.Range.Prefix.Addr()))
	})
	return out
}

// isConflict reports whether an IP range that the host uses really conflicts with a cluster network whose
// subnet overlaps the range and cannot be changed. If the managers chose that subnet, the range must cover
// all of the cluster's address pools. Such a large range is like a default route, and counts as a conflict
// only if the container engine has containers in it.
func isConflict(n *api.Network, subnet netip.Prefix, r api.Range) bool {
	return r.Use == api.RangeContainers || n.HasUserSubnets() && r.Forbids(subnet)
}

// tasksIn counts the tasks and standalone containers whose IP address on a network is within all of the given
// prefixes. Clients on the ingress network that this node does not know about are irrelevant, because replies
// to them need no route.
func tasksIn(s *api.NodeState, network string, both ...netip.Prefix) (count int) {
	for _, of := range attachments(s) {
		if slices.ContainsFunc(of, func(at api.Attachment) bool {
			return at.NetworkID == network && !slices.ContainsFunc(both, func(p netip.Prefix) bool { return !p.Contains(at.Addr.Addr()) })
		}) {
			count++
		}
	}
	return count
}

func attachments(s *api.NodeState) (all [][]api.Attachment) {
	for _, a := range s.Tasks {
		if !api.Terminal(a.Task.Status.State) {
			all = append(all, a.Task.Networks)
		}
	}
	for _, r := range s.Remotes {
		all = append(all, r.Networks)
	}
	return all
}
