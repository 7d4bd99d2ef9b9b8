package overlay

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Restricted lists the tasks on this node that accept only certain clients, and the clients that they accept.
// The zero value restricts nothing.
type Restricted struct {
	// Subnets are the subnets of the cluster's networks. A client with an address outside them either used a
	// published port or is the host itself, and is never rejected.
	Subnets []netip.Prefix
	Groups  []Group // sorted by service, then by network
	// Ingress restricts the connections that this node's tasks open on the ingress network.
	Ingress Ingress
}

// isEmpty reports whether the kernel needs no rules.
func (r *Restricted) isEmpty() bool { return len(r.Groups) == 0 && len(r.Ingress.Subnets) == 0 }

// Group is the set of a service's tasks on one network, with the clients that may connect to them.
type Group struct {
	Service, Network string // the service ID and the network ID
	// AllowFrom lists the allowed clients. It is the service's allow-from label, or else the network's label;
	// see api.AllowFromOn.
	AllowFrom string
	Tasks     []netip.Addr  // sorted
	Clients   []Client      // the allowed clients, sorted; includes the service's own tasks
	Open      []ServicePort // the ports that are open to all clients, sorted

	of api.Identity
}

func (g Group) compare(o Group) int {
	return cmp.Or(cmp.Compare(g.Service, o.Service), cmp.Compare(g.Network, o.Network))
}

// Client is a task or container that is allowed to connect, optionally to one port only.
type Client struct {
	Addr netip.Addr
	Port ServicePort // the zero value allows all ports and protocols
}

// ServicePort is a protocol and port number on a task.
type ServicePort struct {
	Protocol byte
	Number   uint16
}

var protocols = map[string]byte{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "sctp": unix.IPPROTO_SCTP}

// CompileRestricted computes which clients the tasks on a node accept. Clients are identified by their
// service, so a permission ends with the task that had it and does not pass to the next owner of its IP
// address.
func CompileRestricted(state *api.NodeState) Restricted {
	own := ownTasks(state)
	r := Restricted{Ingress: compileIngress(state, own)}
	if !anyRestricted(state) {
		return r
	}
	groups := map[[2]string]*Group{} // keyed by service ID and network ID
	for at, a := range own {
		n := state.Networks[at.network]
		label := allowFrom(n, a)
		if !restricts(label) {
			continue
		}
		key := [2]string{a.Task.ServiceID, n.ID}
		g := groups[key]
		if g == nil {
			g = &Group{Service: key[0], Network: key[1], AllowFrom: label, of: api.IdentityOf(&a.Revision.Spec)}
			if n.Spec.Ingress {
				g.Open = publishedPorts(state, g.Service)
			}
			groups[key] = g
		}
		g.Tasks = append(g.Tasks, at.addr)
	}
	r.Subnets = Compile(&api.NodeState{Networks: state.Networks}).subnets(all)
	on := directories(state, own, groups)
	for _, g := range groups {
		g.admit(on[g.Network])
		r.Groups = append(r.Groups, *g)
	}
	slices.SortFunc(r.Groups, Group.compare)
	return r
}

// allowFrom returns the value of the allow-from label that applies to a task on a network.
func allowFrom(n *api.Network, a *api.Assignment) string {
	own := ""
	if a.AllowFrom != nil {
		own = *a.AllowFrom
	}
	return api.AllowFromOn(n, own)
}

// restricts reports whether an allow-from label blocks any clients. A label that this release cannot parse
// blocks all clients.
func restricts(allowFrom string) bool {
	if allowFrom == "" {
		return false
	}
	allowed, err := api.ParseAllowFrom(allowFrom)
	return err != nil || !slices.Contains(allowed, api.AllowedClient{Any: true})
}

func anyRestricted(state *api.NodeState) bool {
	for _, a := range state.Tasks {
		for _, at := range a.Task.Networks {
			if restricts(allowFrom(state.Networks[at.NetworkID], a)) {
				return true
			}
		}
	}
	return false
}

// attached is an IP address on a specific network.
type attached struct {
	network string
	addr    netip.Addr
}

// ownTasks returns this node's tasks, keyed by their IP addresses. It must filter them, because the node
// state still lists tasks that have exited, possibly as running, and their addresses may already belong to
// other tasks.
func ownTasks(state *api.NodeState) map[attached]*api.Assignment {
	own := map[attached]*api.Assignment{}
	for _, a := range state.Tasks {
		for _, at := range a.Task.Networks {
			p := attached{at.NetworkID, at.Addr.Addr()}
			if state.Networks[p.network] == nil || !p.addr.Is4() || api.Terminal(a.Task.Status.State) {
				continue
			}
			if o := own[p]; o == nil || o.Task.Version < a.Task.Version {
				own[p] = a
			}
		}
	}
	for _, r := range state.Remotes {
		for _, at := range r.Networks {
			delete(own, attached{at.NetworkID, at.Addr.Addr()})
		}
	}
	return own
}

// directory indexes the services on one network by service name and by stack.
type directory struct{ names, stacks map[string][]*member }

// member is a service on a network, with the IP addresses of its tasks.
type member struct {
	api.Identity
	addrs []netip.Addr
}

// directories builds the service index for each network that the groups use, keyed by network ID.
func directories(state *api.NodeState, own map[attached]*api.Assignment, groups map[[2]string]*Group) map[string]directory {
	members := map[string]map[api.Identity]*member{}
	for _, g := range groups {
		members[g.Network] = map[api.Identity]*member{}
	}
	add := func(id api.Identity, at attached) {
		on := members[at.network]
		if on == nil || !at.addr.Is4() {
			return
		}
		if on[id] == nil {
			on[id] = &member{Identity: id}
		}
		on[id].addrs = append(on[id].addrs, at.addr)
	}
	for at, a := range own {
		add(api.IdentityOf(&a.Revision.Spec), at)
	}
	for _, r := range state.Remotes {
		if r.Service == nil {
			continue // This is a standalone container, which belongs to no service.
		}
		for _, at := range r.Networks {
			add(*r.Service, attached{at.NetworkID, at.Addr.Addr()})
		}
	}
	out := map[string]directory{}
	for network, on := range members {
		d := directory{map[string][]*member{}, map[string][]*member{}}
		for id, m := range on {
			d.names[id.Name] = append(d.names[id.Name], m)
			if id.CanaryOf != "" {
				d.names[id.CanaryOf] = append(d.names[id.CanaryOf], m)
			}
			d.stacks[id.Stack] = append(d.stacks[id.Stack], m)
		}
		out[network] = d
	}
	return out
}

// like returns the candidate services that an entry of an allow-from label may refer to. The result can
// include services that do not match.
func (d directory) like(a api.AllowedClient, of api.Identity) []*member {
	if a.Stack != "" {
		return d.stacks[a.Stack]
	}
	return slices.Concat(d.names[a.Service], d.names[of.Stack+"_"+a.Service])
}

// admit fills in the clients and the open ports that a group's allow-from label permits.
func (g *Group) admit(on directory) {
	allow := func(m *member, p ServicePort) {
		for _, addr := range m.addrs {
			g.Clients = append(g.Clients, Client{addr, p})
		}
	}
	for _, m := range slices.Concat(on.names[g.of.Name], on.names[g.of.CanaryOf]) {
		if m.Same(g.of) {
			allow(m, ServicePort{})
		}
	}
	allowed, _ := api.ParseAllowFrom(g.AllowFrom) // A label that cannot be parsed allows no clients.
	for _, a := range allowed {
		port := ServicePort{protocols[a.Protocol], a.Port}
		if a.Any {
			g.Open = append(g.Open, port)
			continue
		}
		for _, m := range on.like(a, g.of) {
			if a.Matches(m.Identity, g.of) {
				allow(m, port)
			}
		}
	}
	slices.SortFunc(g.Tasks, netip.Addr.Compare)
	slices.SortFunc(g.Clients, func(a, b Client) int { return cmp.Or(a.Addr.Compare(b.Addr), a.Port.compare(b.Port)) })
	slices.SortFunc(g.Open, ServicePort.compare)
	g.Clients, g.Open = slices.Compact(g.Clients), slices.Compact(g.Open)
}

func (p ServicePort) compare(o ServicePort) int {
	return cmp.Or(cmp.Compare(p.Protocol, o.Protocol), cmp.Compare(p.Number, o.Number))
}

// publishedPorts returns the target ports of a service's tasks that the routing mesh publishes on every node.
// Clients of these ports may have been redirected by another node, so only the port distinguishes them from
// other clients. A canary also receives clients on the ports of its stable service.
func publishedPorts(state *api.NodeState, service string) (out []ServicePort) {
	e := state.Endpoints[service]
	if e == nil {
		return nil
	}
	ports := slices.Clone(e.Ports)
	formerTargets := e.FormerTargets()
	for _, p := range e.Ports {
		if target, ok := formerTargets[p.Published]; ok && p.Protocol == "tcp" { // Old tasks still get connections on this target.
			p.Target = target
			ports = append(ports, p)
		}
	}
	if e.Canary != nil {
		for _, stable := range state.Endpoints {
			if stable.ServiceName == e.Canary.Of {
				ports = slices.Concat(ports, stable.Ports)
			}
		}
	}
	for _, p := range ports {
		if !isOnLoopbackOnly(p) {
			out = append(out, ServicePort{protocols[p.Protocol], p.Target})
		}
	}
	return out
}

// isOnLoopbackOnly reports whether only the nodes' own programs can use a published port. Their connections
// come from a node's IP address, which is never rejected, so the port need not be open to other tasks.
func isOnLoopbackOnly(p api.Port) bool {
	return len(p.HostIPs) > 0 && !slices.ContainsFunc(p.HostIPs, func(ip netip.Addr) bool { return !ip.IsLoopback() })
}

// refuses reports whether the kernel's firewall rules would reject a connection if it were opened now.
func (r *Restricted) refuses(f netkit.Flow) bool {
	within := func(a netip.Addr) bool {
		return slices.ContainsFunc(r.Subnets, func(p netip.Prefix) bool { return p.Contains(a) })
	}
	if !within(f.From) || f.To != f.Answers && !within(f.To) {
		return false
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		if _, ok := slices.BinarySearchFunc(g.Tasks, f.Answers, netip.Addr.Compare); ok {
			port := ServicePort{f.Proto, f.Port}
			return !slices.Contains(g.Open, port) && !slices.Contains(g.Clients, Client{f.From, ServicePort{}}) && !slices.Contains(g.Clients, Client{f.From, port})
		}
	}
	return false
}

// stricter returns the tasks whose restrictions have changed, which may therefore have open connections from
// clients that are no longer allowed. Clients that have exited need no handling here, because package lb/nft
// closes their connections.
func (r *Restricted) stricter(old *Restricted) (tasks []netip.Addr) {
	for _, g := range r.Groups {
		if old != nil {
			i, had := slices.BinarySearchFunc(old.Groups, g, Group.compare)
			if had && old.Groups[i].AllowFrom == g.AllowFrom && slices.Equal(old.Groups[i].Open, g.Open) {
				continue
			}
		}
		tasks = append(tasks, g.Tasks...)
	}
	return tasks
}

func (r *Restricted) equal(o *Restricted) bool {
	return r.Ingress.equal(&o.Ingress) && slices.Equal(r.Subnets, o.Subnets) && slices.EqualFunc(r.Groups, o.Groups, func(a, b Group) bool {
		return a.Service == b.Service && a.Network == b.Network && a.AllowFrom == b.AllowFrom &&
			slices.Equal(a.Tasks, b.Tasks) && slices.Equal(a.Clients, b.Clients) && slices.Equal(a.Open, b.Open)
	})
}
