package plugin

import (
	"fmt"
	"net/netip"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A container's IPv6 address on a network ends in its IPv4 address on that network (see api.Network). The
// engine requests the two addresses in separate calls, IPv4 first, so the driver must match the second call
// to the first.

// requestMAC is the option that contains the container's MAC address. The engine sends it because the
// driver's capabilities request it. The value is the same in the IPv4 and the IPv6 address request.
const requestMAC = "com.docker.network.endpoint.macaddress"

// pairs remembers the IPv4 addresses that were assigned to containers whose IPv6 address request may follow.
type pairs struct {
	mu    sync.Mutex
	given map[pairKey]netip.Addr
}

// pairKey identifies a container while the engine creates its endpoint. An engine that first loaded a
// driver that did not ask for MAC addresses sends no MAC address until the engine restarts. In that case the most recent
// container is assumed, and createEndpoint rejects a mismatched pair of addresses.
type pairKey struct{ networkID, mac string }

func (p *pairs) add(k pairKey, a netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.given == nil {
		p.given = map[pairKey]netip.Addr{}
	}
	p.given[k] = a
}

func (p *pairs) get(k pairKey) (netip.Addr, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, ok := p.given[k]
	return a, ok
}

func (p *pairs) remove(k pairKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.given, k)
}

// requestIPv6 returns the IPv6 address that corresponds to the IPv4 address that a container was just
// assigned. A task requests its specific IPv6 address directly.
func (p *Plugin) requestIPv6(networkID string, pool netip.Prefix, want netip.Addr, mac string) (any, error) {
	if !want.IsValid() {
		v4, ok := p.pairs.get(pairKey{networkID, mac})
		if !ok {
			return nil, fmt.Errorf("no IPv4 address was assigned before the IPv6 address in %s was requested; start the container again", pool)
		}
		want = within(pool, v4)
	}
	return address(want, netip.PrefixFrom(want, want.BitLen())), nil
}

// within returns the IPv6 address that consists of the prefix followed by an IPv4 address.
func within(prefix netip.Prefix, v4 netip.Addr) netip.Addr {
	return (&api.Network{IPv6: prefix}).IPv6Of(v4)
}

// ipv6Of returns the IPv6 address that corresponds to an IPv4 address on the endpoint's network.
func (e Endpoint) ipv6Of(v4 netip.Addr) netip.Addr {
	return within(netip.PrefixFrom(e.IPv6, api.IPv6Bits), v4)
}

// nextHop6 returns the container's gateway for IPv6.
func (e Endpoint) nextHop6() netip.Addr { return e.ipv6Of(nextHop(e.Addr)) }

// ipv6Subnet returns the IPv6 range that corresponds to an IPv4 subnet of the endpoint's network.
func (e Endpoint) ipv6Subnet(s netip.Prefix) netip.Prefix {
	return netip.PrefixFrom(e.ipv6Of(s.Masked().Addr()), api.IPv6Bits+s.Bits())
}

// parseIPv6 parses and validates an endpoint's IPv6 address, if the engine assigned one.
func (e *Endpoint) parseIPv6(text string) error {
	if text == "" {
		return nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil || !p.Addr().Is6() {
		return fmt.Errorf("%q is not an IPv6 address", text)
	}
	e.IPv6 = p.Addr()
	if own := e.ipv6Of(e.Addr.Addr()); own != e.IPv6 {
		b := e.IPv6.As16()
		return fmt.Errorf("address %s belongs to %s, but the container has %s: "+
			"on cluster networks, a container's IPv6 address must end in its IPv4 address; "+
			"request matching addresses, or only the IPv4 address",
			e.IPv6, netip.AddrFrom4([4]byte(b[api.IPv6Bits/8:])), e.Addr.Addr())
	}
	return nil
}

// ipv6Routes returns a container's IPv6 routes. Unlike with IPv4 proxy ARP, the host cannot answer neighbor
// discovery for a whole range. So only the next hop is on-link, and all other addresses are routed through
// it. The next hop differs on each network, like the container's address, because the engine uses it to find
// a route's interface.
func (p *Plugin) ipv6Routes(e Endpoint) []staticRoute {
	hop := e.nextHop6()
	routes := []staticRoute{{Destination: netip.PrefixFrom(hop, hop.BitLen()).String(), RouteType: routeOnLink}}
	for _, s := range p.ipv6Subnets(e) {
		routes = append(routes, staticRoute{Destination: s.String(), NextHop: hop.String()})
	}
	return routes
}

// ipv6Subnets returns the IPv6 ranges of an endpoint's network.
func (p *Plugin) ipv6Subnets(e Endpoint) []netip.Prefix {
	own, others := p.subnetsAround(e.Addr.Addr())
	if !own.IsValid() {
		own = e.Addr // The managers have not sent a node state yet.
	}
	out := []netip.Prefix{e.ipv6Subnet(own)}
	for _, s := range others {
		out = append(out, e.ipv6Subnet(s))
	}
	return out
}
