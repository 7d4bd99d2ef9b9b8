package compose

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// rewriteFixedAddresses expresses ipv4_address by api.FixedAddressOption. It refuses an ipv6_address that a service
// connects to: the cluster derives IPv6 addresses, so the connection would fail, or reach the wrong task.
func (r *rewriter) rewriteFixedAddresses(path string, s *types.ServiceConfig) {
	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		config, at := s.Networks[key], path+".networks."+key
		if address, _ := netip.ParseAddr(config.Ipv6Address); r.addressUsers[address] != "" {
			r.refuse(at+".ipv6_address", "service %s uses the address %s, but the cluster assigns the IPv6 addresses of tasks: "+
				"use the name %s instead", r.addressUsers[address], address, s.Name)
		}
		if config.Ipv4Address == "" {
			continue
		}
		address, err := netip.ParseAddr(config.Ipv4Address)
		if err != nil || !address.Is4() {
			r.warn(at+".ipv4_address", "ignored: %q is not an IPv4 address", config.Ipv4Address)
			continue
		}
		config.DriverOpts = cloneMap(config.DriverOpts)
		config.DriverOpts[api.FixedAddressOption] = address.String()
	}
}

// reserveFixedAddresses lists the fixed addresses of services in a label of their network. The services that are created
// first would otherwise get them. Services of inactive profiles count, too.
func (r *rewriter) reserveFixedAddresses() {
	byNetwork := map[string][]string{}
	for _, s := range r.model.AllServices() {
		for key, config := range s.Networks {
			if address, err := netip.ParseAddr(copied(config).Ipv4Address); err == nil {
				byNetwork[key] = append(byNetwork[key], address.String())
			}
		}
	}
	for key, addresses := range byNetwork {
		if n, declared := r.out.Networks[key]; declared && !bool(n.External) {
			slices.Sort(addresses)
			n.Labels = cloneMap(n.Labels)
			n.Labels[api.FixedAddressesLabel] = strings.Join(slices.Compact(addresses), ",")
			r.out.Networks[key] = n
		}
	}
}

// mayOwnAddress reports whether a service has a fixed address on a network that may be node-local. Its task then has the
// address itself, so two tasks cannot overlap.
func (p *Project) mayOwnAddress(s types.ServiceConfig) bool {
	for key, config := range s.Networks {
		if copied(config).Ipv4Address != "" && p.model.Networks[key].External {
			return true
		}
	}
	return false
}

var possibleAddress = lazyregexp.New(`\d+(\.\d+){3}|[0-9a-fA-F]*(:[0-9a-fA-F]*){2,}`)

// addressUsers returns the IP addresses that services may connect to, each with one service that names it.
func (p *Project) addressUsers() map[netip.Addr]string {
	users := map[netip.Addr]string{}
	for _, key := range slices.Sorted(maps.Keys(p.model.Services)) {
		s := p.model.Services[key]
		texts := slices.Concat(s.Command, s.Entrypoint, []string(s.DNS), s.ExtraHosts.AsList("="), environ(s.Environment))
		for _, text := range possibleAddress().FindAllString(strings.Join(texts, " "), -1) {
			if address, err := netip.ParseAddr(text); err == nil {
				users[address] = key
			}
		}
	}
	return users
}

// AddressUsers maps each IP address in the settings of a service to that service.
func (s *Stack) AddressUsers() map[netip.Addr]string { return s.addressUsers }
