// Package floatingip assigns the cluster's floating addresses to nodes, on the leader.
package floatingip

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Nodes gives access to the nodes of the cluster.
type Nodes interface {
	Get(id string) (*api.Node, bool)
	All() iter.Seq[*api.Node]
}

// Plan decides which node should hold each floating IP. The current holder keeps the IP as long as it can.
// Otherwise the IP goes to the node that holds the fewest floating IPs. If no node can hold an IP, the IP
// stays where it was, if that is allowed. The leader is the last choice, because if its host fails, a new
// leader must be elected before the IP can move.
func Plan(wanted []api.FloatingAddress, present []api.AddressHolder, nodes Nodes, leader string) []api.AddressHolder {
	held := map[string]int{leader: 1} // number of floating IPs per node ID
	all := make([]address, len(wanted))
	for i, w := range wanted {
		a := newAddress(w, nodes)
		n := a.holder(present, nodes)
		a.bindToSite(present, n, nodes)
		if n != nil {
			a.holderID = n.ID
			a.evicted = !scheduler.Allow(a.constraints, n)
		}
		if n != nil && a.stays(n, nodes) {
			a.node = n.ID
			held[n.ID]++
		}
		all[i] = a
	}
	var out []api.AddressHolder
	for _, a := range all {
		if a.node == "" {
			n := a.choose(nodes, held)
			if n == nil && a.evicted {
				// The user's constraints exclude the current holder. The user may have set them in order to
				// move the floating IP to another site.
				a.site, a.offLink = "", nil
				n = a.choose(nodes, held)
			}
			if n != nil {
				a.node = n.ID
				a.site = cmp.Or(a.site, a.siteOf(n))
				held[n.ID]++
			}
		}
		if a.node != "" || a.site != "" {
			out = append(out, api.AddressHolder{Addr: a.prefix, NodeID: a.node, Site: a.site, OffLink: a.offLink})
		}
	}
	return out
}

// address holds the planning state of one floating IP while its holder is being chosen.
type address struct {
	prefix      netip.Prefix
	constraints []scheduler.Constraint
	routed      bool   // no allowed node is in the IP's subnet, so only an address command can route the IP to a node
	anySite     bool   // the user allows the floating IP to move to another site
	site        string // the site that the floating IP is bound to; "" if it is not bound to a site
	// offLink lists the nodes that appear to be at the floating IP's site, but got no reply when they probed
	// for the IP on their local network; see api.AddressHolder.
	offLink  []string
	holderID string // ID of the node that currently holds the floating IP; "" if no node does
	evicted  bool   // the current holder no longer meets the placement constraints
	node     string // ID of the chosen node; "" if no node has been chosen yet
}

func newAddress(w api.FloatingAddress, nodes Nodes) address {
	constraints, _ := scheduler.ParseConstraints(w.Constraints) // The labels were validated when they were set.
	a := address{prefix: w.Prefix, constraints: constraints, routed: true, anySite: w.AnySite}
	for n := range nodes.All() {
		if _, ok := n.HostAddrIn(a.prefix); ok && scheduler.Allow(constraints, n) {
			a.routed = false
			break
		}
	}
	return a
}

// Candidates returns the nodes that could hold a floating IP, regardless of their site and of whether they are up.
func Candidates(w api.FloatingAddress, nodes Nodes) (all []*api.Node) {
	a := newAddress(w, nodes)
	for n := range nodes.All() {
		if a.canHold(n) {
			all = append(all, n)
		}
	}
	return all
}

// canHold reports whether a node meets the floating IP's constraints and can receive packets for the IP. If
// any allowed node is in the IP's subnet, nodes outside the subnet are excluded, because a cloud provider
// usually cannot move such an IP out of its subnet.
func (a *address) canHold(n *api.Node) bool {
	if !scheduler.Allow(a.constraints, n) {
		return false
	}
	if a.routed {
		return len(n.HostAddrs) > 0 && slices.Contains(n.Features, api.FeatureAddressCommand)
	}
	_, ok := n.HostAddrIn(a.prefix)
	return ok
}

// These constants rank how suitable a node is to hold a floating IP, best first.
const (
	ready   = iota
	closed  // the node gets no new tasks, but still forwards clients to tasks on other nodes
	drained // the node is drained and may be about to shut down
	unfit
)

func (a *address) fitness(n *api.Node) int {
	switch {
	case n.Status.State != swarm.NodeStateReady || !a.canHold(n) || a.atOtherSite(n):
		return unfit
	case n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return drained
	case n.Spec.Availability == swarm.NodeAvailabilityPause || n.NoEngine:
		return closed
	}
	return ready
}

// holder returns the node that currently holds the floating IP. It returns nil if the IP has no holder or the
// holder has left the cluster.
func (a *address) holder(present []api.AddressHolder, nodes Nodes) *api.Node {
	for _, h := range present {
		if h.Addr.Addr() == a.prefix.Addr() {
			n, _ := nodes.Get(h.NodeID)
			return n
		}
	}
	return nil
}

// stays reports whether a floating IP stays on its current node. It does if that node is suitable, or if no
// other node is more suitable.
func (a *address) stays(holder *api.Node, nodes Nodes) bool {
	fitness := a.fitness(holder)
	if fitness < drained {
		return true
	}
	if a.evicted {
		return false
	}
	if addressesUnknown(holder) {
		return true
	}
	best := a.choose(nodes, nil)
	return best == nil || a.fitness(best) >= fitness
}

// addressesUnknown reports whether a node's IP addresses are not known yet. Old data has no addresses, and the leader
// learns them when the node reports to it.
func addressesUnknown(n *api.Node) bool {
	return n.Status.State == swarm.NodeStateReady && len(n.HostAddrs)+len(n.HeldAddrs) == 0
}

// choose returns the best node for a floating IP, or nil if no node is suitable. held is the number of
// floating IPs that each node already holds.
func (a *address) choose(nodes Nodes, held map[string]int) *api.Node {
	fit := slices.Collect(func(yield func(*api.Node) bool) {
		for n := range nodes.All() {
			if a.fitness(n) != unfit && !yield(n) {
				return
			}
		}
	})
	if len(fit) == 0 {
		return nil
	}
	return slices.MinFunc(fit, func(x, y *api.Node) int {
		return cmp.Or(cmp.Compare(a.fitness(x), a.fitness(y)), cmp.Compare(held[x.ID], held[y.ID]), cmp.Compare(x.ID, y.ID))
	})
}
