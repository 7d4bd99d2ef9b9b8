package clusterapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/floatingip"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Addresses returns the cluster's floating IPs and the node that holds each of them.
func Addresses(c *control.Control) []api.AddressStatus { return AddressesIn(c.View()) }

// AddressesIn returns the floating IPs in the given view of the cluster state.
func AddressesIn(v *store.View) []api.AddressStatus {
	out := []api.AddressStatus{}
	cl := v.Cluster()
	if cl == nil {
		return out
	}
	for _, a := range cl.FloatingAddresses() {
		s := api.AddressStatus{Address: a.Prefix.String(), Constraints: a.Constraints, Problem: "no node can hold the floating IP: " +
			cmp.Or(whyNoNodeCanHold(v, a), "those that could are down")}
		for _, h := range cl.AddressHolders {
			if h.Addr != a.Prefix {
				continue
			}
			if n, ok := v.Nodes.Get(h.NodeID); ok {
				s.NodeID, s.Node = n.ID, n.Description.Hostname
				s.Held, s.Problem = holdsFloatingIP(n, a.Prefix.Addr())
			} else if h.Site != "" {
				s.Problem = "no node can hold the floating IP: no node is up at the site where the IP was last held"
			}
			s.OtherSite = nodeNames(v, floatingip.AtOtherSites(a, h, &v.Nodes))
		}
		out = append(out, s)
	}
	return out
}

// holdsFloatingIP reports whether a node has brought up a floating IP that is assigned to it. If the node has not,
// problem gives the reason.
func holdsFloatingIP(n *api.Node, a netip.Addr) (held bool, problem string) {
	if n.Status.State == swarm.NodeStateDown {
		return false, "the node is down, and no other node can hold the floating IP"
	}
	i := slices.IndexFunc(n.HeldAddrs, func(h api.HeldAddr) bool { return h.Addr == a })
	if i < 0 {
		return false, "" // The node is about to bring up the floating IP.
	}
	return n.HeldAddrs[i].Problem == "", n.HeldAddrs[i].Problem
}

// checkAddresses rejects new floating IPs that are already in use in the cluster, or that no node can hold.
func checkAddresses(v *store.View, was, is *swarm.Spec) error {
	text := is.Labels[api.AddressesLabel]
	if text == "" || text == was.Labels[api.AddressesLabel] {
		return nil
	}
	before, _ := api.ParseFloatingAddresses(was.Labels[api.AddressesLabel])
	all, _ := api.ParseFloatingAddresses(text) // The label has already been validated.
	for _, a := range all {
		if _, err := scheduler.ParseConstraints(a.Constraints); err != nil {
			return fmt.Errorf("--address %s: %w", a.Prefix, err)
		}
		if slices.ContainsFunc(before, func(b api.FloatingAddress) bool { return b.String() == a.String() }) {
			continue
		}
		if owner := ownerOf(v, a.Prefix.Addr()); owner != "" {
			return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("--address %s: %s", a.Prefix, owner))
		}
		if why := whyNoNodeCanHold(v, a); why != "" {
			return refuseAddress("--address %s: no node can hold the floating IP: %s", a.Prefix, why)
		}
		if err := checkOneSite(v, a); err != nil {
			return err
		}
	}
	return nil
}

// checkOneSite rejects a floating IP whose subnet exists at several sites, unless the IP is already held at
// one of those sites.
func checkOneSite(v *store.View, a api.FloatingAddress) error {
	if slices.ContainsFunc(v.Cluster().AddressHolders, func(h api.AddressHolder) bool { return h.Addr == a.Prefix && h.Site != "" }) {
		return nil
	}
	one, other, found := floatingip.TwoSites(a, &v.Nodes)
	if !found {
		return nil
	}
	return refuseAddress("--address %s: nodes %s and %s are both in %s, but behind different routers. "+
		"Choose the site with a constraint, such as %[1]s,constraint=node.labels.site==home. If these nodes are in one LAN, use %[1]s,site=any",
		a.Prefix, control.NodeName(v, one.ID), control.NodeName(v, other.ID), a.Prefix.Masked())
}

func nodeNames(v *store.View, nodes []*api.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, control.NodeName(v, n.ID))
	}
	slices.Sort(names)
	return names
}

// CheckAddresses rejects floating IPs of a new cluster that Update would reject right after the cluster is
// created. own lists the IP addresses of the first node's host.
func (f *InitialObjects) CheckAddresses(ctx context.Context, own []api.HostAddr, links control.LinkProber) error {
	cl, n := api.Clone(f.Cluster), api.Clone(f.Node)
	cl.Spec.Labels = nil
	n.HostAddrs, n.Status.State = own, swarm.NodeStateReady
	s := store.New()
	if err := s.Update(ctx, func(tx *store.Tx) error { return errors.Join(tx.Put(cl), tx.Put(n), tx.Put(api.Clone(f.Ingress))) }); err != nil {
		return fmt.Errorf("check the new cluster's floating IPs: %w", err)
	}
	if err := checkAddresses(s.View(), &cl.Spec, &f.Cluster.Spec); err != nil {
		return err
	}
	return probeAddresses(ctx, s.View(), links, &f.Cluster.Spec)
}

func refuseAddress(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}

// ownerOf returns a message that says which node or network already uses an IP address. It returns "" if
// nothing in the cluster uses the address.
func ownerOf(v *store.View, a netip.Addr) string {
	for n := range v.Nodes.All() {
		name := control.NodeName(v, n.ID)
		for _, h := range n.HostAddrs {
			if h.Addr.Addr() == a { // This case is common, because keepalived often runs on the nodes.
				return fmt.Sprintf("the IP address is already configured on node %s, on interface %s. %s", name, h.Interface, freeFirst)
			}
		}
		if n.Status.Addr == a.String() || n.DataPath == a.String() {
			return fmt.Sprintf("the IP address is already the address of node %s: choose an address that no machine uses", name)
		}
	}
	for n := range v.Networks.All() {
		for _, s := range n.Subnets {
			if s.Prefix.Contains(a) {
				return fmt.Sprintf("the IP address is in the subnet %s of network %s: "+
					"choose an address from the network that the nodes' hosts are in", s.Prefix.Masked(), n.Spec.Name)
			}
		}
	}
	return ""
}

// whyNoNodeCanHold returns the reason why no node can hold a floating IP, regardless of whether the nodes are up. It
// returns "" if some node can hold the IP.
func whyNoNodeCanHold(v *store.View, a api.FloatingAddress) string {
	constraints, err := scheduler.ParseConstraints(a.Constraints)
	if err != nil {
		return err.Error()
	}
	if len(floatingip.Candidates(a, &v.Nodes)) > 0 {
		return ""
	}
	var allowed []string // the nodes that meet the constraints, each with the subnets that it is in
	for n := range v.Nodes.All() {
		if !scheduler.Allow(constraints, n) {
			continue
		}
		allowed = append(allowed, control.NodeName(v, n.ID)+" "+subnetsOf(n, a.Prefix.Addr().Is4()))
	}
	if len(allowed) == 0 {
		return "no node satisfies the constraint " + strings.Join(a.Constraints, " and ")
	}
	slices.Sort(allowed)
	const most = 5
	more := ""
	if n := len(allowed) - most; n > 0 {
		allowed, more = allowed[:most], fmt.Sprintf(" and %d more", n)
	}
	const routed = "If your provider routes the floating IP to a server, start the daemons with --address-command"
	where := strings.Join(allowed, ", ") + more
	if a.Prefix.IsSingleIP() {
		return fmt.Sprintf("no node has an --address-command configured. %s. Otherwise, add the prefix length of the nodes' "+
			"subnet to the IP address: %s", routed, where)
	}
	return fmt.Sprintf("no node has an interface in %s: %s. %s", a.Prefix.Masked(), where, routed)
}

// subnetsOf describes which IPv4 or IPv6 subnets a node is in.
func subnetsOf(n *api.Node, four bool) string {
	var all []string
	for _, h := range n.HostAddrs {
		if text := h.Addr.Masked().String(); h.Addr.Addr().Is4() == four && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	switch {
	case len(n.HostAddrs) == 0:
		return "reports no IP addresses (the node has just joined, or does not have CAP_NET_ADMIN or CAP_NET_RAW)"
	case len(all) == 0:
		return "has no address of this IP version"
	}
	return "is in " + strings.Join(all, " and ")
}

// maxProbingNodes is the number of nodes that probe their local network for one floating IP. One node would be
// enough, but that node might not respond.
const maxProbingNodes = 3

// freeFirst is the advice that users get when a floating IP is already in use.
const freeFirst = "Choose an unused IP address. To move this IP address to the swarm, first release it where it is in use (stop " +
	"keepalived or similar software on all its machines, the backups first), then repeat this command"

// probeAddresses asks nodes to probe their local networks for the floating IPs that a spec adds, and rejects
// an IP that another machine already uses. An IP that no node can probe for is accepted, because the node
// that gets the IP probes again before using it.
func probeAddresses(ctx context.Context, v *store.View, links control.LinkProber, spec *swarm.Spec) error {
	if links == nil || v.Cluster() == nil {
		return nil
	}
	all, _ := api.ParseFloatingAddresses(spec.Labels[api.AddressesLabel]) // The label has already been validated.
	var (
		added  []netip.Prefix
		nodes  []string
		askers = map[netip.Prefix][]string{}
	)
	for _, a := range all {
		if isOurs(v, a.Prefix.Addr()) {
			continue
		}
		if ids := probingNodesFor(v, a); len(ids) > 0 {
			added, nodes, askers[a.Prefix] = append(added, a.Prefix), append(nodes, ids...), ids
		}
	}
	if len(added) == 0 {
		return nil
	}
	slices.Sort(nodes)
	answers := links.Taken(ctx, added, slices.Compact(nodes))
	for _, p := range added {
		// Use only the answers of the nodes chosen for this IP, because other nodes may be in an identical
		// subnet at another site.
		for _, id := range askers[p] {
			if i := slices.IndexFunc(answers[id], func(t api.TakenAddr) bool { return t.Addr == p }); i >= 0 {
				return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("--address %s: another machine already uses this IP "+
					"address: %s answered a probe from node %s on interface %s. %s",
					p, answers[id][i].MAC, control.NodeName(v, id), answers[id][i].Interface, freeFirst))
			}
		}
	}
	return nil
}

// isOurs reports whether a cluster node might answer a probe for an IP address, because the address is one of
// the swarm's floating IPs or was one until a moment ago.
func isOurs(v *store.View, a netip.Addr) bool {
	if slices.ContainsFunc(v.Cluster().FloatingAddresses(), func(f api.FloatingAddress) bool { return f.Prefix.Addr() == a }) {
		return true
	}
	for n := range v.Nodes.All() {
		if held, _ := holdsFloatingIP(n, a); held {
			return true
		}
	}
	return false
}

// probingNodesFor returns up to maxProbingNodes of the nodes that could currently hold a floating IP.
func probingNodesFor(v *store.View, a api.FloatingAddress) (ids []string) {
	constraints, err := scheduler.ParseConstraints(a.Constraints)
	if err != nil {
		return nil // checkAddresses reports the invalid constraints.
	}
	for n := range v.Nodes.All() {
		if _, ok := n.HostAddrIn(a.Prefix); ok && n.Status.State == swarm.NodeStateReady && scheduler.Allow(constraints, n) {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), maxProbingNodes)]
}
