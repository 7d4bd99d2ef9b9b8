package lb

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Change describes the transition from one load balancer table to the next.
type Change struct {
	Table Table // the complete new table
	// Old and New are the previous and the new table, without the service entries that are equal in both. An
	// entry that changed appears in both.
	Old, New Table
	Ended    map[netip.Addr]bool // the IP addresses of containers that have exited
	// Unlisted holds the ingress IP addresses of tasks on other nodes that are no longer in this node's
	// state. This node sends no traffic to those tasks, but they may still connect to this node as clients.
	Unlisted map[netip.Addr]bool

	state *api.NodeState
	version
}

// Living returns the IP addresses of the running containers in this node's state, including containers that
// are only draining their connections. The ingress network may have further running containers; see Ingress.
func (c Change) Living() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	if c.state == nil {
		return out
	}
	for _, r := range c.state.Remotes {
		c.addAddrs(out, r.Networks)
	}
	for _, a := range c.state.Tasks {
		if !api.Terminal(a.Task.Status.State) {
			c.addAddrs(out, a.Task.Networks)
		}
	}
	return out
}

// Ingress returns the subnets of the ingress network. This node's state includes only those remote tasks on
// the ingress network that this node may forward clients to.
func (c Change) Ingress() (out []netip.Prefix) {
	if c.state == nil {
		return nil
	}
	for _, n := range c.state.Networks {
		if n.Spec.Ingress {
			out = append(out, c.subnets(n)...)
		}
	}
	return out
}

// changeOf returns the Change between two load balancer tables.
func changeOf(old, now Table) Change {
	c := Change{Table: now, Old: old, New: now}
	c.Old.Ports, c.New.Ports = difference(old.Ports, now.Ports, comparePorts, samePort)
	c.Old.VIPs, c.New.VIPs = difference(old.VIPs, now.VIPs, compareVIPs, sameVIP)
	c.Old.HTTP, c.New.HTTP = difference(old.HTTP, now.HTTP, compareHTTP, sameHTTP)
	c.Old.Hairpins, c.New.Hairpins = difference(old.Hairpins, now.Hairpins, compareHairpins, same)
	c.Old.SharedNetworks, c.New.SharedNetworks = difference(old.SharedNetworks, now.SharedNetworks, compareSharedNetworks, same)
	return c
}

// difference compares two sorted lists. It returns the entries that are only in the old list and the entries
// that are only in the new list.
func difference[T any](old, now []T, compare func(a, b T) int, equal func(a, b T) bool) (gone, fresh []T) {
	for len(old) > 0 && len(now) > 0 {
		order := compare(old[0], now[0])
		if order < 0 || order == 0 && !equal(old[0], now[0]) {
			gone = append(gone, old[0])
		}
		if order > 0 || order == 0 && !equal(old[0], now[0]) {
			fresh = append(fresh, now[0])
		}
		if order <= 0 {
			old = old[1:]
		}
		if order >= 0 {
			now = now[1:]
		}
	}
	return append(gone, old...), append(fresh, now...)
}

func same[T comparable](a, b T) bool { return a == b }

func samePort(a, b Port) bool {
	return a.Protocol == b.Protocol && a.Published == b.Published && a.HostIP == b.HostIP && a.Target == b.Target && a.Held == b.Held &&
		a.ProxyProtocol == b.ProxyProtocol && a.ToIPv4 == b.ToIPv4 && slices.Equal(a.Backends, b.Backends) && a.Sleeper.equal(b.Sleeper) &&
		maps.Equal(a.FormerTargets, b.FormerTargets)
}

func sameVIP(a, b VIP) bool {
	return a.Addr == b.Addr && slices.Equal(a.Backends, b.Backends) && a.Sleeper.equal(b.Sleeper)
}

// replace returns the table with the entries of some services replaced. ok is false if a port or an IP
// address would occur twice.
func (t Table) replace(gone, fresh Table) (_ Table, ok bool) {
	var ports, vips, http, web, hairpins, shared bool
	t.Ports, ports = replace(t.Ports, gone.Ports, fresh.Ports, comparePorts)
	t.VIPs, vips = replace(t.VIPs, gone.VIPs, fresh.VIPs, compareVIPs)
	t.HTTP, http = replace(t.HTTP, gone.HTTP, fresh.HTTP, compareHTTP)
	t.WebPorts, web = replace(t.WebPorts, gone.WebPorts, fresh.WebPorts, compareWebPorts)
	t.Hairpins, hairpins = replace(t.Hairpins, gone.Hairpins, fresh.Hairpins, compareHairpins)
	t.SharedNetworks, shared = replace(t.SharedNetworks, gone.SharedNetworks, fresh.SharedNetworks, compareSharedNetworks)
	return t, ports && vips && http && web && hairpins && shared && !fresh.Contested
}

func replace[T any](all, gone, fresh []T, compare func(a, b T) int) (out []T, ok bool) {
	if len(gone)+len(fresh) == 0 {
		return all, true
	}
	out = make([]T, 0, len(all)+len(fresh))
	for _, v := range all {
		if len(gone) > 0 && compare(gone[0], v) == 0 {
			gone = gone[1:]
			continue
		}
		for len(fresh) > 0 && compare(fresh[0], v) < 0 {
			out, fresh = append(out, fresh[0]), fresh[1:]
		}
		if len(fresh) > 0 && compare(fresh[0], v) == 0 {
			return nil, false
		}
		out = append(out, v)
	}
	return append(out, fresh...), len(gone) == 0
}
