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

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/scheduler"
)

// Addresses returns the cluster's floating addresses, with their holders.
func Addresses(c *control.Control) []api.AddressStatus { return AddressesIn(c.View()) }

// AddressesIn returns the floating addresses in a state.
func AddressesIn(v *store.View) []api.AddressStatus {
	out := []api.AddressStatus{}
	cl := v.Cluster()
	if cl == nil {
		return out
	}
	for _, a := range cl.FloatingAddresses() {
		s := api.AddressStatus{Address: a.Prefix.String(), Constraints: a.Constraints, Problem: "no node can hold it: " + cmp.Or(lacks(v, a), "those that could are down")}
		for _, h := range cl.AddressHolders {
			if n, ok := v.Nodes.Get(h.NodeID); ok && h.Addr == a.Prefix {
				s.NodeID, s.Node = n.ID, n.Description.Hostname
				s.Held, s.Problem = holds(n, a.Prefix.Addr())
			}
		}
		out = append(out, s)
	}
	return out
}

// holds reports whether a node has an address that is assigned to it, and why it has not.
func holds(n *api.Node, a netip.Addr) (held bool, problem string) {
	if n.Status.State == swarm.NodeStateDown {
		return false, "the node is down, and no other can hold it"
	}
	i := slices.IndexFunc(n.HeldAddrs, func(h api.HeldAddr) bool { return h.Addr == a })
	if i < 0 {
		return false, "" // about to take it
	}
	return n.HeldAddrs[i].Problem == "", n.HeldAddrs[i].PublicProblem()
}

// checkAddresses refuses new floating addresses that something else has, or that no node can hold.
func checkAddresses(v *store.View, was, is *swarm.Spec) error {
	text := is.Labels[api.AddressesLabel]
	if text == "" || text == was.Labels[api.AddressesLabel] {
		return nil
	}
	given := map[string]string{api.AddressesLabel: text}
	for n := range v.Nodes.All() {
		if n.Role == swarm.NodeRoleManager && api.UnknownLabel(given, n.Features) != nil {
			return refuseAddress("--address: manager %s runs an older version of shoal, which would take the addresses from their nodes if it led: upgrade it first", control.NodeName(v, n.ID))
		}
	}
	before, _ := api.ParseFloatingAddresses(was.Labels[api.AddressesLabel])
	all, _ := api.ParseFloatingAddresses(text) // validated already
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
		if why := lacks(v, a); why != "" {
			return refuseAddress("--address %s: no node can hold it: %s", a.Prefix, why)
		}
	}
	return nil
}

// CheckAddresses refuses the floating addresses of a new cluster that Update would refuse right after its
// creation. own are the addresses of the first node's host.
func (f *InitialObjects) CheckAddresses(ctx context.Context, own []api.HostAddr, links control.LinkProber) error {
	cl, n := api.Clone(f.Cluster), api.Clone(f.Node)
	cl.Spec.Labels = nil
	n.HostAddrs, n.Status.State = own, swarm.NodeStateReady
	s := store.New()
	if err := s.Update(ctx, func(tx *store.Tx) error { return errors.Join(tx.Put(cl), tx.Put(n), tx.Put(api.Clone(f.Ingress))) }); err != nil {
		return fmt.Errorf("check the new cluster's addresses: %w", err)
	}
	if err := checkAddresses(s.View(), &cl.Spec, &f.Cluster.Spec); err != nil {
		return err
	}
	return probeAddresses(ctx, s.View(), links, &f.Cluster.Spec)
}

func refuseAddress(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}

// ownerOf returns what an address belongs to; "" if that is nothing in the cluster.
func ownerOf(v *store.View, a netip.Addr) string {
	for n := range v.Nodes.All() {
		name := control.NodeName(v, n.ID)
		for _, h := range n.HostAddrs {
			if h.Addr.Addr() == a { // keepalived often runs on the nodes
				return fmt.Sprintf("it is an address of node %s itself, on %s. %s", name, h.Interface, freeFirst)
			}
		}
		if n.Status.Addr == a.String() || n.DataPath == a.String() {
			return fmt.Sprintf("it is the address of node %s itself: choose one that no machine has", name)
		}
	}
	for n := range v.Networks.All() {
		for _, s := range n.Subnets {
			if s.Prefix.Contains(a) {
				return fmt.Sprintf("it is in the subnet %s of network %s: choose one of the network that the nodes are in", s.Prefix.Masked(), n.Spec.Name)
			}
		}
	}
	return ""
}

// lacks returns why no node can hold an address, whether it is up or not; "" if one can.
func lacks(v *store.View, a api.FloatingAddress) string {
	constraints, err := scheduler.ParseConstraints(a.Constraints)
	if err != nil {
		return err.Error()
	}
	var allowed []string // and where they are
	for n := range v.Nodes.All() {
		if !scheduler.Allow(constraints, n) {
			continue
		}
		if _, ok := n.InterfaceIn(a.Prefix); ok {
			return ""
		}
		allowed = append(allowed, control.NodeName(v, n.ID)+" "+subnetsOf(n, a.Prefix.Addr().Is4()))
	}
	if len(allowed) == 0 {
		return "none meets " + strings.Join(a.Constraints, " and ")
	}
	slices.Sort(allowed)
	const most = 5
	more := ""
	if n := len(allowed) - most; n > 0 {
		allowed, more = allowed[:most], fmt.Sprintf(" and %d more", n)
	}
	return fmt.Sprintf("none has an interface in %s: %s%s", a.Prefix.Masked(), strings.Join(allowed, ", "), more)
}

// subnetsOf says in which subnets of a family a node is.
func subnetsOf(n *api.Node, four bool) string {
	var all []string
	for _, h := range n.HostAddrs {
		if text := h.Addr.Masked().String(); h.Addr.Addr().Is4() == four && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	switch {
	case len(n.HostAddrs) == 0:
		return "reports none (it has just joined, runs an older version, or lacks CAP_NET_ADMIN or CAP_NET_RAW)"
	case len(all) == 0:
		return "has none of this family"
	}
	return "is in " + strings.Join(all, " and ")
}
