package planner

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// checkFixedAddresses finds the fixed addresses that the cluster will not give to their services. A service works without
// its address as long as others use its name, so that is an error only if the settings of a service contain the address.
func (p *planner) checkFixedAddresses() {
	claimed := map[string]string{} // the service that asks for an address, by network and address
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		for _, a := range s.Spec.TaskTemplate.Networks {
			addr := api.FixedAddress(a)
			if !addr.IsValid() || s.Spec.Labels[api.CanaryOfLabel] != "" {
				continue
			}
			why := p.whyNotAt(s, a.Target, addr)
			key := a.Target + " " + addr.String()
			if other := claimed[key]; other != "" {
				why = "service " + other + " asks for it, too"
			}
			claimed[key] = s.Spec.Name
			switch user := p.AddressUsers[addr]; {
			case why == "":
			case user == "":
				p.warnOfFiles(fmt.Sprintf("service %s does not get its address %s: %s", s.Spec.Name, addr, why))
			default:
				p.invalid(api.KindService, s.Spec.Name, "service %s cannot get its address %s, which service %s uses: %s",
					s.Spec.Name, addr, user, why)
			}
		}
	}
}

// whyNotAt returns why a service would not get an address on a network, or "".
func (p *planner) whyNotAt(s *compose.Service, name string, addr netip.Addr) string {
	has, exists := p.findNetwork(name)
	if _, predefined := api.Predefined(name); predefined {
		return "network " + name + " has no fixed addresses"
	}
	if exists && has.Driver != api.OverlayDriver {
		if api.Job(s.Spec.Mode) || api.Global(s.Spec.Mode) {
			return "on a node-local network, only the first replica of a replicated service has a fixed address"
		}
		return "" // The engine checks the address.
	}
	if e := s.Spec.EndpointSpec; e != nil && e.Mode == swarm.ResolutionModeDNSRR {
		return "the address would be its virtual IP, and endpoint_mode dnsrr has none"
	}
	pools := has.IPAM.Config
	for _, n := range p.stack.Networks {
		if !exists && n.Name == name && n.Options.IPAM != nil {
			pools = n.Options.IPAM.Config
		}
	}
	if why := whyNotIn(pools, addr); why != "" {
		return why + " of network " + name
	}
	holder, service := p.holderOf(has, addr, s.Spec.Name)
	if holder == "" {
		return ""
	}
	if _, isOwn := p.had[service]; !isOwn {
		return holder + " has it, and is not in this stack: choose another address"
	}
	return holder + ` has it; to assign all addresses again, run "shoal down -p ` + p.stack.Name + `", and deploy again`
}

// whyNotIn returns why no host can have an address in the subnets of a network, or "".
func whyNotIn(pools []network.IPAMConfig, addr netip.Addr) string {
	for _, pool := range pools {
		subnet, err := netip.ParsePrefix(pool.Subnet)
		if err != nil || !subnet.Contains(addr) {
			continue
		}
		first := subnet.Masked().Addr()
		isGateway := pool.Gateway == addr.String() || pool.Gateway == "" && addr == first.Next()
		isReserved := isGateway || addr == first || !subnet.Contains(addr.Next())
		for _, aux := range pool.AuxAddress {
			isReserved = isReserved || aux == addr.String()
		}
		if isReserved {
			return "it is a reserved address"
		}
		return ""
	}
	return "it is not in a subnet"
}

// holderOf describes what has an address on an existing network and keeps it during this deployment, or returns "".
func (p *planner) holderOf(found network.Inspect, addr netip.Addr, except string) (holder, service string) {
	for name, info := range found.Services {
		if info.VIP == addr.String() && name != except && !p.givesUp(name, found.Name, addr) {
			return "service " + name, name
		}
		for _, t := range info.Tasks {
			// A service's own task is replaced when the service asks for the address.
			if t.EndpointIP == addr.String() && name != except {
				return "task " + t.Name, name
			}
		}
	}
	return "", ""
}

// givesUp reports whether the deployment takes a virtual IP from a service, by removing it or giving it another address.
func (p *planner) givesUp(service, networkName string, addr netip.Addr) bool {
	if _, inStack := p.had[service]; inStack && !p.stack.Defines(service) {
		return p.Prune
	}
	asksForAnother := func(a swarm.NetworkAttachmentConfig) bool {
		fixed := api.FixedAddress(a)
		return a.Target == networkName && fixed.IsValid() && fixed != addr
	}
	return slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool {
		return s.Spec.Name == service && slices.ContainsFunc(s.Spec.TaskTemplate.Networks, asksForAnother)
	})
}
