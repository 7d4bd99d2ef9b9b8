// Package lb is the routing mesh: it compiles the managers' state into one table of virtual
// addresses, published ports and the tasks behind them. Data planes serve the table:
// package nft in the kernel, package proxy in userspace.
package lb

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"shoal/internal/api"
)

// Table is everything that the mesh of one node serves. Equal states compile to equal
// tables.
type Table struct {
	// NodeAddr is the address that tasks see for local clients that used 127.0.0.1, if the
	// host has it; zero if none is known.
	NodeAddr netip.Addr
	Peers    []PeerAddr     // only for IPv4
	Subnets  []netip.Prefix // of all networks, including VIPs
	// IPv6Subnets are those of the same networks that the table for IPv6 has. The HTTP router needs both.
	IPv6Subnets []netip.Prefix
	Ports       []Port
	VIPs        []VIP
	HTTP        []HTTPService // sorted by ID
	// WebPorts are services that publish port 80 or 443 themselves, on any node: requests are
	// theirs to route.
	WebPorts []WebPort
	// Proxies are those in front of the HTTP routes that tell who the client is.
	Proxies []netip.Prefix
	// Console is the host at which the node serves the console; "" for none.
	Console string
	// Hairpins are connections of a local task to itself through the mesh.
	Hairpins []Hairpin
	// SharedNetworks are clients of a published UDP port that share another network with
	// the task than the one it is reached on.
	SharedNetworks []SharedNetwork
	// Contested reports whether several services claim the same port or address; the first
	// of them has it.
	Contested bool
}

// Port is a published port and what serves it.
type Port struct {
	Protocol  string // tcp, udp or sctp
	Published uint16
	// HostIP is the only address of the host that the port is open on, if the host has it; the zero
	// one for all. A port may be there once for each of several addresses.
	HostIP   netip.Addr
	Target   uint16
	Backends []netip.Addr // sorted; empty refuses connections
	// ProxyProtocol makes each TCP connection to a task begin with a header that names the
	// client. That requires a plane in userspace.
	ProxyProtocol bool
	Sleeper       *Sleeper // nil unless connections wait while there are no backends
}

// on returns the port once for each of these addresses, or as it is if there are none.
func (p Port) on(hostIPs []netip.Addr) []Port {
	if len(hostIPs) == 0 {
		return []Port{p}
	}
	out := make([]Port, len(hostIPs))
	for i, a := range hostIPs {
		p.HostIP = a
		out[i] = p
	}
	return out
}

// VIP is a virtual address and what serves it, on every port.
type VIP struct {
	Addr     netip.Addr
	Backends []netip.Addr // sorted; empty refuses connections
	Sleeper  *Sleeper     // as of a Port
}

// Sleeper is a service that gets a task when a client connects.
type Sleeper struct {
	Service string // its ID
	api.Wake
}

func sleeper(e *api.Endpoint) *Sleeper {
	if e.Wake == nil {
		return nil
	}
	return &Sleeper{e.ServiceID, *e.Wake}
}

func (s *Sleeper) equal(t *Sleeper) bool {
	return s == t || s != nil && t != nil && s.Service == t.Service && slices.Equal(s.Except, t.Except)
}

// Hairpin is a connection whose ends are the same container: From is its source address, To
// its address as the chosen backend.
type Hairpin struct{ From, To netip.Addr }

// PeerAddr is an address of another node, with that at which its tunnel ends.
type PeerAddr struct{ Addr, Tunnel netip.Addr }

// WithPorts returns the table with only some of its ports, for a plane that leaves the
// others to another.
func (t Table) WithPorts(keep func(Port) bool) Table {
	all := t.Ports
	t.Ports = nil
	for _, p := range all {
		if keep(p) {
			t.Ports = append(t.Ports, p)
		}
	}
	return t
}

// Compile returns the table of a node. Tasks on muted nodes, given by node ID, get no new
// connections.
func Compile(state *api.NodeState, muted map[string]bool) Table {
	t := compile(state, muted, version{})
	t.Proxies, t.Console = state.TrustedProxies, state.Console
	for _, n := range state.Networks {
		t.IPv6Subnets = append(t.IPv6Subnets, n.IPv6Subnets()...)
	}
	slices.SortFunc(t.IPv6Subnets, comparePrefixes)
	return t
}

// CompileIPv6 returns the table for IPv6: published ports and virtual addresses only, as HTTP routes
// reach tasks by IPv4. Ports whose tasks have no IPv6 addresses are missing, and so are tasks of other nodes
// on the networks in cut, by ID.
func CompileIPv6(state *api.NodeState, muted, cut map[string]bool) Table {
	return compile(state, muted, version{ipv6: true, networks: state.Networks, cut: cut})
}

func compile(state *api.NodeState, muted map[string]bool, v version) Table {
	t := Table{NodeAddr: state.Node.ReplyAddr()}
	for _, p := range state.Peers {
		if p.DataPath.Is4() && !v.ipv6 {
			t.Peers = append(t.Peers, PeerAddr{p.DataPath, p.DataPath})
			for _, e := range p.Underlay.Endpoints {
				if e.Addr().Is4() {
					t.Peers = append(t.Peers, PeerAddr{e.Addr(), p.DataPath})
				}
			}
		}
	}
	slices.SortFunc(t.Peers, func(a, b PeerAddr) int { return cmp.Or(a.Tunnel.Compare(b.Tunnel), a.Addr.Compare(b.Addr)) })
	t.Peers = slices.Compact(t.Peers)
	ingress := ""
	for _, id := range slices.Sorted(maps.Keys(state.Networks)) {
		n := state.Networks[id]
		if n.Spec.Ingress {
			ingress = id
		}
		t.Subnets = append(t.Subnets, v.subnets(n)...)
	}
	slices.SortFunc(t.Subnets, comparePrefixes)
	t.Subnets = slices.Compact(t.Subnets)

	type portKey struct {
		protocol string
		port     uint16
		hostIP   netip.Addr
	}
	ports, vips := map[portKey]bool{}, map[netip.Addr]bool{}
	// Managers never assign a port to two services, or on one node to two tasks; if they
	// did, the first would have it, on every node alike.
	publish := func(p Port, hostIPs []netip.Addr) {
		hostIPs, ok := v.hostIPs(hostIPs)
		if !ok {
			return
		}
		for _, p := range p.on(hostIPs) {
			key := portKey{p.Protocol, p.Published, p.HostIP}
			switch {
			case p.Published == 0: // none is assigned
			case ports[key]:
				t.Contested = true
			default:
				ports[key] = true
				t.Ports = append(t.Ports, p)
			}
		}
	}
	from, versions := entry{state.Node, muted, v}, canaries(state)
	// to returns the backends on a network, with those of a new version. ok is false if none of them
	// has an address of this IP version.
	to := func(e *api.Endpoint, network string, fit, fitNew test) (out []netip.Addr, ok bool) {
		c := versions[e.ServiceName]
		out = from.backends(e, network, fit)
		if c != nil {
			out = shared(out, from.backends(c, network, fitNew), c.Canary.Share)
		}
		if len(out) > 0 || !v.ipv6 {
			return out, true
		}
		other := entry{state.Node, muted, version{}}
		return nil, len(other.backends(e, network, fit)) == 0 && (c == nil || len(other.backends(c, network, fitNew)) == 0)
	}
	// Without IPv6 on the ingress network, no published port is served on it.
	reachable := !v.ipv6 || state.Networks[ingress].Dual(state.Node)
	var own []hostPort // ports on all nodes have priority
	for _, id := range slices.Sorted(maps.Keys(state.Endpoints)) {
		e := state.Endpoints[id]
		for _, p := range e.Ports {
			fit := fittest(listensOn(p), e, versions[e.ServiceName])
			backends, ok := to(e, ingress, fit, fit)
			if !ok || !reachable {
				continue // the port stays with the host's programs
			}
			publish(Port{
				Protocol: p.Protocol, Published: p.Published, Target: p.Target, Backends: backends,
				ProxyProtocol: e.ProxyProtocol && p.Protocol == "tcp", Sleeper: sleeper(e),
			}, p.HostIPs)
		}
		for _, a := range e.VIPs {
			on, here := state.Networks[a.NetworkID]
			if !here {
				continue
			}
			addr := v.virtual(a, on)
			if !addr.IsValid() {
				continue
			}
			if vips[addr] {
				t.Contested = true
				continue
			}
			vips[addr] = true
			backends, ok := to(e, a.NetworkID, anyTask, fittest(listens, e, versions[e.ServiceName]))
			vip := VIP{Addr: addr, Backends: backends}
			if ok {
				vip.Sleeper = sleeper(e)
			}
			t.VIPs = append(t.VIPs, vip)
		}
		if !v.ipv6 {
			if len(e.HTTP) > 0 {
				t.HTTP = append(t.HTTP, from.httpService(e, versions[e.ServiceName], ingress))
			}
			t.WebPorts = append(t.WebPorts, webPorts(e)...)
		}
		own = append(own, v.hostPorts(state, e)...)
		t.Hairpins = append(t.Hairpins, v.hairpins(e, state.Node)...)
		t.SharedNetworks = append(t.SharedNetworks, v.sharedNetworks(state, e, ingress)...)
	}
	for _, p := range own {
		publish(p.Port, p.hostIPs)
	}
	slices.SortFunc(t.Ports, comparePorts)
	slices.SortFunc(t.VIPs, compareVIPs)
	slices.SortFunc(t.WebPorts, compareWebPorts)
	t.WebPorts = slices.Compact(t.WebPorts)
	slices.SortFunc(t.Hairpins, compareHairpins)
	t.Hairpins = slices.Compact(t.Hairpins)
	slices.SortFunc(t.SharedNetworks, compareSharedNetworks)
	t.SharedNetworks = slices.Compact(t.SharedNetworks)
	return t
}

// backends returns the addresses on one network of those tasks of a service that get new
// connections, if they are fit for them.
func (n entry) backends(e *api.Endpoint, network string, fit test) []netip.Addr {
	var out []netip.Addr
	zone := n.zoneOn(e, network, fit)
	for i := range e.Backends {
		b := &e.Backends[i]
		if a := n.addr(b, network); a.IsValid() && fit(b) && (zone == "" || b.Zone == zone) {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// hairpins pairs the addresses of each local task: whichever network it reaches the mesh
// by, it may be chosen on any.
func (v version) hairpins(e *api.Endpoint, node *api.Node) []Hairpin {
	var out []Hairpin
	for _, b := range e.Backends {
		if node == nil || b.NodeID != node.ID {
			continue
		}
		for _, from := range b.Networks {
			for _, to := range b.Networks {
				if l := (Hairpin{v.addr(from), v.addr(to)}); l.From.IsValid() && l.To.IsValid() {
					out = append(out, l)
				}
			}
		}
	}
	return out
}

func comparePorts(a, b Port) int {
	return cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(a.Protocol, b.Protocol), a.HostIP.Compare(b.HostIP))
}

func compareVIPs(a, b VIP) int { return a.Addr.Compare(b.Addr) }

func compareHairpins(a, b Hairpin) int { return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To)) }

func compareSharedNetworks(a, b SharedNetwork) int {
	return cmp.Or(comparePrefixes(a.From, b.From), a.To.Compare(b.To))
}

func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}
