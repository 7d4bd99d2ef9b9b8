package clusterapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/scheduler"
)

// maxAskers is how many nodes ask their link for one address: one is enough, unless it does not answer.
const maxAskers = 3

// freeFirst is the advice for an address that something else has.
const freeFirst = "Choose an unused address. To move this one to the swarm, first release it there " +
	"(stop keepalived or the like on all its machines, the backups first), then repeat this command"

// probeAddresses has nodes ask their links for the addresses that a spec adds, and refuses one that another machine
// has. An address that no node can ask for passes: its holder asks before it takes it.
func probeAddresses(ctx context.Context, v *store.View, links control.LinkProber, spec *swarm.Spec) error {
	if links == nil || v.Cluster() == nil {
		return nil
	}
	all, _ := api.ParseFloatingAddresses(spec.Labels[api.AddressesLabel]) // validated already
	var (
		added  []netip.Prefix
		nodes  []string
		askers = map[netip.Prefix][]string{}
	)
	for _, a := range all {
		if isOurs(v, a.Prefix.Addr()) {
			continue
		}
		if ids := askersOf(v, a); len(ids) > 0 {
			added, nodes, askers[a.Prefix] = append(added, a.Prefix), append(nodes, ids...), ids
		}
	}
	if len(added) == 0 {
		return nil
	}
	slices.Sort(nodes)
	answers := links.Taken(ctx, added, slices.Compact(nodes))
	for _, p := range added {
		for _, id := range askers[p] { // the others may be in the same subnet at another site
			if i := slices.IndexFunc(answers[id], func(t api.TakenAddr) bool { return t.Addr == p }); i >= 0 {
				return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("--address %s: another machine has it: %s answered when node %s asked on %s. %s",
					p, answers[id][i].MAC, control.NodeName(v, id), answers[id][i].Interface, freeFirst))
			}
		}
	}
	return nil
}

// isOurs reports whether a node may answer for an address: the swarm has it, or had it a moment ago.
func isOurs(v *store.View, a netip.Addr) bool {
	if slices.ContainsFunc(v.Cluster().FloatingAddresses(), func(f api.FloatingAddress) bool { return f.Prefix.Addr() == a }) {
		return true
	}
	for n := range v.Nodes.All() {
		if held, _ := holds(n, a); held {
			return true
		}
	}
	return false
}

// askersOf returns some of the nodes that could hold an address now.
func askersOf(v *store.View, a api.FloatingAddress) (ids []string) {
	constraints, err := scheduler.ParseConstraints(a.Constraints)
	if err != nil {
		return nil // checkAddresses refuses it
	}
	for n := range v.Nodes.All() {
		if _, ok := n.InterfaceIn(a.Prefix); ok && n.Status.State == swarm.NodeStateReady && scheduler.Allow(constraints, n) {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), maxAskers)]
}
