package lb

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Standalone containers publish ports only on their own node. The managers do not know about these ports. The
// node's network driver sets them, and the routing mesh adds them to each load balancer table.

// Publish sets the ports of this node that are forwarded to the standalone container with the given IP
// address. An empty list removes them. Ports that are published before the first call to Set take effect with
// that call. A container with an IPv6 address also gets the ports on that address. For other containers, IPv6
// clients are forwarded by the userspace proxy.
func (m *Mesh) Publish(ctx context.Context, at netip.Addr, ports []api.Port) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	containers := maps.Clone(m.containers)
	delete(containers, at)
	if len(ports) > 0 {
		if containers == nil {
			containers = map[netip.Addr][]api.Port{}
		}
		containers[at] = ports
	}
	m.containers = containers
	if m.state == nil {
		return nil
	}
	return m.apply(ctx, m.state, m.muted)
}

// Published returns the ports of this node that are forwarded to the standalone container with the given IP address.
func (m *Mesh) Published(at netip.Addr) []api.Port {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.containers[at]
}

// withContainers returns the table with the published ports of standalone containers added. In a conflict, a
// service's port takes priority, so that it behaves the same on all nodes.
func (t Table) withContainers(containers map[netip.Addr][]api.Port, v version) Table {
	if len(containers) == 0 {
		return t
	}
	type portKey struct {
		protocol string
		port     uint16
	}
	taken := map[portKey][]netip.Addr{}
	for _, p := range t.Ports {
		taken[portKey{p.Protocol, p.Published}] = append(taken[portKey{p.Protocol, p.Published}], p.HostIP)
	}
	t.Ports, t.Hairpins, t.WebPorts = slices.Clone(t.Ports), slices.Clone(t.Hairpins), slices.Clone(t.WebPorts)
	// Process IPv6 addresses first, so that IPv6 clients are forwarded to a container's IPv4 address only on
	// ports that are still unassigned.
	addrs := slices.SortedFunc(maps.Keys(containers), func(a, b netip.Addr) int { return cmp.Or(b.BitLen()-a.BitLen(), a.Compare(b)) })
	for _, at := range addrs {
		sameVersion := at.Is6() == v.ipv6
		if sameVersion {
			t.Hairpins = append(t.Hairpins, Hairpin{at, at})
		}
		for _, p := range containers[at] {
			hostIPs, ok := v.hostIPs(p.HostIPs)
			if !ok || !sameVersion && !v.translates(p) {
				continue
			}
			one := Port{Protocol: p.Protocol, Published: p.Published, Target: p.Target, Backends: []netip.Addr{at}, ToIPv4: !sameVersion}
			for _, one := range one.on(hostIPs) {
				key := portKey{one.Protocol, one.Published}
				if slices.ContainsFunc(taken[key], func(o netip.Addr) bool { return !o.IsValid() || !one.HostIP.IsValid() || o == one.HostIP }) {
					continue
				}
				taken[key] = append(taken[key], one.HostIP)
				t.Ports = append(t.Ports, one)
				if api.IsWebPort(one.Protocol, uint32(one.Published)) {
					t.WebPorts = append(t.WebPorts, WebPort{Port: one.Published})
				}
			}
		}
	}
	slices.SortFunc(t.Ports, comparePorts)
	slices.SortFunc(t.Hairpins, compareHairpins)
	t.Hairpins = slices.Compact(t.Hairpins)
	slices.SortFunc(t.WebPorts, compareWebPorts)
	t.WebPorts = slices.Compact(t.WebPorts)
	return t
}
