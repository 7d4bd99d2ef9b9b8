package volumes

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/rules/scheduler"
)

func (s *Survey) node(id string) *api.Node {
	n, _ := s.view.Nodes.Get(id)
	return n
}

// NodeName returns the display name of a node: its name, its hostname or its ID.
func (s *Survey) NodeName(id string) string {
	if n := s.node(id); n != nil {
		return cmp.Or(n.Spec.Name, n.Description.Hostname, id)
	}
	return id
}

// Up reports whether a node is ready.
func (s *Survey) Up(id string) bool {
	n := s.node(id)
	return n != nil && n.Status.State == swarm.NodeStateReady
}

// WhyUnavailable returns a sentence that names a node and says why Up is false for it.
func (s *Survey) WhyUnavailable(id string) string {
	if s.node(id) == nil {
		return "node " + id + " has left the swarm"
	}
	return "node " + s.NodeName(id) + " is down"
}

// downSince returns the time at which a node went down. ok is false if the node is not down. A removed node
// counts as down since the zero time.
func (s *Survey) downSince(id string) (since time.Time, ok bool) {
	n := s.node(id)
	if n == nil {
		return time.Time{}, true
	}
	return n.DownSince, n.Status.State == swarm.NodeStateDown
}

// isRebooting reports whether a node is drained or down only for a planned reboot.
func (s *Survey) isRebooting(id string) bool {
	n := s.node(id)
	return n != nil && n.Rebooting
}

// suitable returns a function that reports whether the services of a group may run on a node, ignoring the
// node's free resources.
func (s *Survey) suitable(g Group) func(*api.Node) bool {
	var requests []scheduler.Request
	for _, svc := range g.Users() {
		if r, ok := s.view.Revisions.Get(svc.Revision); ok {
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
func (s *Survey) CountPossibleHomes(g Group) (count int) {
	suitable := s.suitable(g)
	for n := range s.view.Only(nil).Nodes.All() {
		if !n.HasLeft() && suitable(n) {
			count++
		}
	}
	return count
}

// Candidates returns the active nodes other than the group's home node, best first. It prefers nodes where
// the group's services may run, then nodes with the other volumes of these services, then nodes with a
// replica of the group, and then nodes that store the fewest volumes.
func (s *Survey) Candidates(g Group) []*api.Node {
	load := s.loads()
	var nodes []*api.Node
	penalty, suitable := map[string]int{}, s.suitable(g)
	hasOtherVolume := map[string]bool{}
	for _, u := range g {
		for _, other := range u.with {
			hasOtherVolume[other.Home] = true
		}
	}
	for n := range s.view.Nodes.All() {
		if n.ID == g[0].Home || !s.Up(n.ID) || n.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		nodes = append(nodes, n)
		if !suitable(n) {
			penalty[n.ID] += 4
		}
		if !hasOtherVolume[n.ID] {
			penalty[n.ID] += 2
		}
		if _, has := g[0].CopyOn(n.ID); !has {
			penalty[n.ID]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b *api.Node) int {
		return cmp.Or(cmp.Compare(penalty[a.ID], penalty[b.ID]), cmp.Compare(load[a.ID], load[b.ID]))
	})
	return nodes
}

// loads returns the number of volumes and volume replicas on each node.
func (s *Survey) loads() map[string]int {
	if s.load == nil {
		s.load = map[string]int{}
		for _, u := range s.Volumes {
			s.load[u.Home]++
			for _, c := range u.Copies {
				s.load[c.NodeID]++
			}
		}
	}
	return s.load
}

// IsHung reports whether the file system of a volume does not respond on its home node.
func (s *Survey) IsHung(u *Use) bool {
	n := s.node(u.Home)
	return n != nil && slices.ContainsFunc(n.HungMounts, func(name string) bool { return name == u.Name || name == u.HostPath })
}
