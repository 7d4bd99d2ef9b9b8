// Package lb is the routing mesh. It compiles the state from the managers into one table of virtual IPs,
// published ports and their backend tasks. Data planes implement the table: package nft in the kernel, and
// package proxy in userspace.
package lb

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Table describes everything that the routing mesh serves on one node. Equal node states compile to equal tables.
type Table struct {
	// NodeAddr is the source address that tasks see when a local client connects to 127.0.0.1, provided that
	// the host has this address. It is zero if no address is known.
	NodeAddr netip.Addr
	Peers    []PeerAddr     // set only in the IPv4 table
	Subnets  []netip.Prefix // the subnets of all networks, including their virtual IPs
	// IPv6Subnets are the IPv6 subnets of the same networks, as listed in the IPv6 table. The reverse proxy
	// needs the subnets of both IP versions.
	IPv6Subnets []netip.Prefix
	Ports       []Port
	VIPs        []VIP
	HTTP        []HTTPService // sorted by ID
	// WebPorts lists the services that publish port 80 or 443 themselves, on any node. These services route
	// HTTP requests instead of the built-in reverse proxy.
	WebPorts []WebPort
	// Proxies are the trusted proxies in front of the built-in reverse proxy, which may report the original
	// client's IP address.
	Proxies []netip.Prefix
	// Console is the domain at which the node serves the web console. It is "" if the node does not serve the
	// console.
	Console string
	// AppLogins lets the reverse proxy check the sessions of routes with a login.
	AppLogins api.AppLogins `json:",omitzero"`
	// OutOfService is true if load balancers should send no clients to this node.
	OutOfService bool
	// Hairpins lists the connections that a local task can make to itself through the routing mesh.
	Hairpins []Hairpin
	// SharedNetworks lists the clients of a published UDP port that share a network with the task, other than
	// the network that the task is reached on.
	SharedNetworks []SharedNetwork
	// Contested is true if several services claim the same port or virtual IP. The first of these services
	// gets the port or virtual IP.
	Contested bool
}

// Port is a published port and its backend tasks.
type Port struct {
	Protocol  string // tcp, udp or sctp
	Published uint16
	// HostIP restricts the port to one IP address of the host, if the host has that address. The zero value
	// means all addresses. A port that is published on several addresses appears once per address.
	HostIP   netip.Addr
	Target   uint16
	Backends []netip.Addr // sorted; if the list is empty, connections are refused
	// FormerTargets has the backends that get connections on another port than Target, during an update that changes the
	// target. Read it with TargetOf.
	FormerTargets map[netip.Addr]uint16 `json:",omitempty"`
	// ProxyProtocol starts each TCP connection to a task with a PROXY protocol header that contains the
	// client's address. This requires a userspace data plane.
	ProxyProtocol bool
	Sleeper       *Sleeper // set if the service scales to zero, so that connections wait while there are no backends
	// ToIPv4 marks a port in the IPv6 table whose Backends are IPv4 addresses. This requires a userspace data plane.
	ToIPv4 bool
	// Recovery says whether a port without backends will have one soon. Mesh then sets Held for a limited time, which
	// makes new connections wait.
	Recovery api.Recovery
	Held     bool
}

// TargetOf returns the port on which a backend gets its connections.
func (p Port) TargetOf(backend netip.Addr) uint16 { return cmp.Or(p.FormerTargets[backend], p.Target) }

// on returns one copy of the port for each host IP address. If hostIPs is empty, it returns the port unchanged.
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

// VIP is a service's virtual IP and its backend tasks. It forwards traffic on all ports.
type VIP struct {
	Addr     netip.Addr
	Backends []netip.Addr // sorted; if the list is empty, connections are refused
	Sleeper  *Sleeper     // set if the service scales to zero, so that connections wait while the service has no tasks
}

// Sleeper is a service that scales to zero and starts a task when a client connects.
type Sleeper struct {
	Service string // the service ID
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

// Hairpin is a connection from a container to itself through the routing mesh. From is the container's source
// address, and To is its address as the selected backend.
type Hairpin struct{ From, To netip.Addr }

// PeerAddr pairs an IP address of another node with the address of that node's tunnel endpoint.
type PeerAddr struct{ Addr, Tunnel netip.Addr }

// WithPorts returns a copy of the table with only the ports that keep accepts. A data plane uses it to leave
// the other ports to another data plane.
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

// Compile returns the routing mesh table for a node. muted is a set of node IDs, and tasks on these nodes
// receive no new connections.
func Compile(state *api.NodeState, muted map[string]bool) Table {
	t := compile(state, muted, version{})
	t.Proxies, t.Console, t.AppLogins = state.TrustedProxies, state.Console, state.AppLogins
	t.OutOfService = state.Node.IsOutOfService()
	for i := range t.HTTP {
		t.HTTP[i].PrivateSource = state.PrivateSource
	}
	for _, n := range state.Networks {
		t.IPv6Subnets = append(t.IPv6Subnets, n.IPv6Subnets()...)
	}
	slices.SortFunc(t.IPv6Subnets, comparePrefixes)
	return t
}

// CompileIPv6 returns the IPv6 table. It contains only published ports and virtual IPs, because the reverse
// proxy connects to tasks over IPv4. cut holds the IDs of networks on which tasks of other nodes are
// unreachable over IPv6. If none of a port's tasks is reachable over IPv6, the port forwards to their IPv4
// addresses.
func CompileIPv6(state *api.NodeState, muted, cut map[string]bool) Table {
	return compile(state, muted, ipv6Version(state, cut))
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
	// Managers never assign a port to two services, or to two tasks on the same node. If that happened
	// anyway, the first service or task would get the port, consistently on every node.
	publish := func(p Port, hostIPs []netip.Addr) {
		hostIPs, ok := v.hostIPs(hostIPs)
		if !ok {
			return
		}
		for _, p := range p.on(hostIPs) {
			key := portKey{p.Protocol, p.Published, p.HostIP}
			switch {
			case p.Published == 0: // No port number has been assigned.
			case ports[key]:
				t.Contested = true
			default:
				ports[key] = true
				t.Ports = append(t.Ports, p)
			}
		}
	}
	from, versions := entry{state.Node, muted, v}, canaries(state)
	// If the ingress network has no IPv6, published ports are not served over IPv6.
	reachable := !v.ipv6 || v.published
	var own []hostPort // Host-mode ports are added last, because ports that are published on all nodes take priority.
	for _, id := range slices.Sorted(maps.Keys(state.Endpoints)) {
		e := state.Endpoints[id]
		index := portIndex{}
		for _, p := range e.Ports {
			if !reachable {
				break
			}
			if port, ok := from.port(e, versions[e.ServiceName], ingress, p, index); ok {
				publish(port, p.HostIPs)
			}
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
			vip := from.vip(e, versions[e.ServiceName], a.NetworkID)
			vip.Addr = addr
			t.VIPs = append(t.VIPs, vip)
		}
		if !v.ipv6 {
			if len(e.HTTP) > 0 {
				t.HTTP = append(t.HTTP, from.httpService(e, versions[e.ServiceName], ingress))
			}
			for _, p := range e.WebPorts {
				t.WebPorts = append(t.WebPorts, WebPort{p, e.ServiceName})
			}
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

// backends returns the IP addresses, on one network, of the service's tasks that may receive new connections
// and that the given filter function accepts.
func (n entry) backends(e *api.Endpoint, network string, fit test) []netip.Addr {
	var out []netip.Addr
	fit = n.withoutStandbys(e, network, fit)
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

// hairpins returns all pairs of IP addresses of each local task. A task can enter the routing mesh through
// any of its networks and be selected as the backend on any of them.
func (v version) hairpins(e *api.Endpoint, node *api.Node) []Hairpin {
	var out []Hairpin
	add := func(nodeID string, networks []api.Attachment) {
		if node == nil || nodeID != node.ID {
			return
		}
		for _, from := range networks {
			for _, to := range networks {
				if l := (Hairpin{v.addr(from), v.addr(to)}); l.From.IsValid() && l.To.IsValid() {
					out = append(out, l)
				}
			}
		}
	}
	for _, b := range e.Backends {
		add(b.NodeID, b.Networks)
	}
	for _, t := range e.Starting {
		if t.Started {
			add(t.NodeID, t.Networks)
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
