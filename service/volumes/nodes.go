package volumes

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// NodeView answers questions about the nodes in one state of the cluster.
type NodeView struct{ view *store.View }

func (nv NodeView) get(id string) *api.Node {
	n, _ := nv.view.Nodes.Get(id)
	return n
}

// Name returns the display name of a node: its name, its hostname or its ID.
func (nv NodeView) Name(id string) string {
	if n := nv.get(id); n != nil {
		return cmp.Or(n.Spec.Name, n.Description.Hostname, id)
	}
	return id
}

// Up reports whether a node is ready.
func (nv NodeView) Up(id string) bool {
	n := nv.get(id)
	return n != nil && n.Status.State == swarm.NodeStateReady
}

// WhyUnavailable returns a sentence that names a node and says why Up is false for it.
func (nv NodeView) WhyUnavailable(id string) string {
	if nv.get(id) == nil {
		return "node " + id + " has left the swarm"
	}
	return "node " + nv.Name(id) + " is down"
}

// downSince returns the time at which a node went down. ok is false if the node is not down. A removed node
// counts as down since the zero time.
func (nv NodeView) downSince(id string) (since time.Time, ok bool) {
	n := nv.get(id)
	if n == nil {
		return time.Time{}, true
	}
	return n.DownSince, n.Status.State == swarm.NodeStateDown
}

// isRebooting reports whether a node is drained or down only for a planned reboot.
func (nv NodeView) isRebooting(id string) bool {
	n := nv.get(id)
	return n != nil && n.Rebooting
}

// isDrained reports whether a node is drained for another reason than a planned reboot.
func (nv NodeView) isDrained(id string) bool {
	n := nv.get(id)
	return n != nil && n.Spec.Availability == swarm.NodeAvailabilityDrain && !n.Rebooting
}

// suitable returns a function that reports whether the services of a group may run on a node, ignoring the
// node's free resources.
func (nv NodeView) suitable(g Group) func(*api.Node) bool {
	var requests []scheduler.Request
	for _, svc := range g.Users() {
		if r, ok := nv.view.Revisions.Get(svc.Revision); ok {
			q, _ := scheduler.NewRequest(r) // a request that cannot be parsed excludes no node
			requests = append(requests, q)
		}
	}
	return func(n *api.Node) bool {
		return n.Spec.Availability != swarm.NodeAvailabilityDrain &&
			!slices.ContainsFunc(requests, func(q scheduler.Request) bool { return !scheduler.Eligible(n, &q) })
	}
}

// CountPossibleHomes returns the number of nodes on which the group's services may run, including nodes that are down.
func (nv NodeView) CountPossibleHomes(g Group) (count int) {
	suitable := nv.suitable(g)
	for n := range nv.view.Only(nil).Nodes.All() {
		if !n.HasLeft() && suitable(n) {
			count++
		}
	}
	return count
}

// IsHung reports whether the file system of a volume does not respond on its home node.
func (nv NodeView) IsHung(u *Use) bool {
	n := nv.get(u.Home)
	return n != nil && slices.ContainsFunc(n.HungMounts, func(name string) bool { return name == u.Name || name == u.HostPath })
}
