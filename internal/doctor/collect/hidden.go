package collect

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/ipam"
)

// hostDNSServers returns the DNS servers of this host, including those behind systemd-resolved.
func hostDNSServers() (servers []netip.Addr) {
	for _, path := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		config, err := dns.ClientConfigFromFile(path)
		if err != nil {
			continue // Either file may be missing.
		}
		for _, server := range config.Servers {
			if a, err := netip.ParseAddr(server); err == nil {
				servers = append(servers, a)
			}
		}
	}
	return servers
}

// hidingSubnets returns the subnets that hide, or probably hide, machines behind this host's default gateway.
func hidingSubnets(s *api.NodeState, dnsServers []netip.Addr) (found []doctor.HidingSubnet) {
	own, _ := netip.ParseAddr(s.Node.DataPath)
	hosts := []netip.Addr{own}
	for _, e := range s.Node.Underlay.Endpoints {
		hosts = append(hosts, e.Addr())
	}
	hasDefaultPool := slices.Equal(s.AddrPools, []netip.Prefix{api.DefaultPool})
	for _, n := range s.Networks {
		for _, subnet := range n.Subnets {
			h := doctor.HidingSubnet{Network: n.Spec.Name, Ingress: n.Spec.Ingress, Subnet: subnet.Prefix}
			if i := slices.IndexFunc(dnsServers, subnet.Prefix.Contains); i >= 0 {
				h.DNSServer = dnsServers[i]
			}
			for _, host := range hosts {
				// A user who has chosen the subnet or the pool knows which ranges are free.
				if near := ipam.Neighborhood(host); near.Overlaps(subnet.Prefix) && hasDefaultPool && !n.HasUserSubnets() {
					h.Neighborhood = near
				}
			}
			if h.DNSServer.IsValid() || h.Neighborhood.IsValid() {
				found = append(found, h)
			}
		}
	}
	slices.SortStableFunc(found, func(a, b doctor.HidingSubnet) int { return cmp.Compare(a.Network, b.Network) })
	return found
}
