package dns

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Zone holds all DNS records that a node serves, and the containers that may query them.
type Zone struct {
	Askers   map[netip.Addr]Client // local containers, keyed by each of their IP addresses
	Networks map[string]*Network   // keyed by network ID
}

// Client is a container on this node that may send DNS queries.
type Client struct {
	Networks []string // the networks on which the container may look up names, in the order of its interfaces
	// Dual lists the networks on which the container has an IPv6 address. On its other networks, it could not
	// reach IPv6 addresses.
	Dual []string `json:",omitempty"`
	// Stack is the container's stack, whose names take priority in its lookups. It is "" if the container
	// belongs to no stack.
	Stack string `json:",omitempty"`
	// OwnServers is true if the container has its own name servers for names outside the cluster. The engine
	// queries those servers if this server returns a failure.
	OwnServers bool `json:",omitempty"`
}

// Network holds the DNS names on one network, in lower case.
type Network struct {
	Name    string
	Subnets []netip.Prefix
	Directory
	Hosts map[netip.Addr]string // for reverse lookups
	// IPv6 is the prefix of the network's IPv6 addresses. Each IPv6 address is this prefix followed by an
	// IPv4 address from the directory. IPv4Only holds the IPv4 addresses that have no corresponding IPv6
	// address.
	IPv6     netip.Prefix        `json:",omitzero"`
	IPv4Only map[netip.Addr]bool `json:",omitempty"`
}

// omitIPv6 disables AAAA records for the networks whose IDs are in cut, because their overlay tunnel does not
// support IPv6.
func (z *Zone) omitIPv6(cut map[string]bool) {
	if len(cut) == 0 {
		return
	}
	for addr, client := range z.Askers {
		client.Dual = slices.DeleteFunc(slices.Clone(client.Dual), func(id string) bool { return cut[id] })
		z.Askers[addr] = client
	}
}

// tasksOf is the prefix that makes a service's DNS name resolve to the IP addresses of its tasks.
const tasksOf = "tasks."

// Compile returns the DNS zone for a node. muted is a set of node IDs, and tasks on these nodes are left out.
// Equal node states compile to equal zones.
func Compile(state *api.NodeState, muted map[string]bool) *Zone {
	z := &Zone{Askers: map[netip.Addr]Client{}, Networks: map[string]*Network{}}
	for id, n := range state.Networks {
		if n.Spec.Ingress {
			continue // The ingress network gets no DNS names: it carries published ports and connects unrelated services.
		}
		net := &Network{Name: lower(n.Spec.Name), Hosts: map[netip.Addr]string{}, IPv6: n.IPv6, IPv4Only: map[netip.Addr]bool{}}
		for _, s := range n.Subnets {
			net.Subnets = append(net.Subnets, s.Prefix.Masked())
		}
		z.Networks[id] = net
	}
	for _, a := range state.Tasks {
		z.addClient(a.Task.Networks, clientOf(a))
	}
	for _, at := range standaloneAttachments(state) {
		z.addClient(at, Client{})
	}
	stacks := map[string][]string{} // the stacks that have containers on this node, by network ID
	for _, a := range z.Askers {
		for _, id := range a.Networks {
			stacks[id] = append(stacks[id], a.Stack)
		}
	}
	endpoints := slices.SortedFunc(maps.Values(state.Endpoints), func(x, y *api.Endpoint) int {
		return cmp.Or(cmp.Compare(x.ServiceName, y.ServiceName), cmp.Compare(x.ServiceID, y.ServiceID))
	})
	var standalone []*api.Remote
	for _, r := range state.Remotes {
		if len(r.Names) > 0 && !muted[r.NodeID] {
			standalone = append(standalone, r)
		}
	}
	for id, n := range z.Networks {
		n.Directory = newDirectory(stacks[id])
		services := newDirectory(stacks[id])
		for _, e := range endpoints {
			n.containers(e, id, state.Networks[id].Spec.Labels[api.StackLabel], muted)
			n.replicas(e, id, muted)
			n.service(e, id, muted, services)
		}
		for _, r := range standalone {
			n.addStandaloneContainer(r, id)
		}
		n.override(services) // Service names take priority over container names.
		n.sort()
	}
	return z
}

// standaloneAttachments returns the network attachments of this node's standalone containers, grouped by container. Each
// network of a container has a separate record. The records are matched by the container name, which is the
// first entry in Names and is unique on an engine.
func standaloneAttachments(state *api.NodeState) (all [][]api.Attachment) {
	named := map[string][]api.Attachment{}
	for _, r := range state.Remotes {
		switch {
		case state.Node == nil || r.NodeID != state.Node.ID:
		case len(r.Names) > 0:
			named[r.Names[0]] = append(named[r.Names[0]], r.Networks...)
		default: // The container's name is not known yet.
			all = append(all, r.Networks)
		}
	}
	return slices.AppendSeq(all, maps.Values(named))
}

// addClient registers a container as a DNS client under each of its IP addresses.
func (z *Zone) addClient(at []api.Attachment, a Client) {
	for _, n := range at {
		if z.Networks[n.NetworkID] != nil {
			a.Networks = append(a.Networks, n.NetworkID)
			if n.Dual {
				a.Dual = append(a.Dual, n.NetworkID)
			}
		}
	}
	for _, n := range at {
		z.Askers[n.Addr.Addr()] = a
	}
}

// service adds a service's DNS names on a network. The names resolve to the service's virtual IP or, if it
// has none, to the addresses of its tasks.
func (n *Network) service(e *api.Endpoint, id string, muted map[string]bool, services Directory) {
	names, here := []string{e.ServiceName}, false
	for _, s := range e.Names {
		if s.NetworkID == id {
			here, names = true, append(names, s.Aliases...)
		}
	}
	var vips, tasks []netip.Addr
	dual := len(e.Backends) == 0
	for _, v := range e.VIPs {
		if v.NetworkID == id {
			here, vips = true, append(vips, v.Addr)
			n.Hosts[v.Addr] = e.ServiceName
		}
	}
	for _, b := range e.Backends {
		for _, at := range b.Networks {
			if at.NetworkID != id {
				continue
			}
			here, names = true, append(names, at.Aliases...) // The task may still have aliases from an older revision of the service.
			dual = dual || at.Dual
			if !at.Dual {
				n.ipv4Only(at.Addr.Addr())
			}
			if !muted[b.NodeID] {
				tasks = append(tasks, at.Addr.Addr())
			}
		}
	}
	if !here {
		return
	}
	if len(tasks) == 0 {
		tasks = startedTasks(e, id, muted)
	}
	if !dual { // No task has an IPv6 address, so nothing would respond at the IPv6 virtual IPs.
		n.ipv4Only(vips...)
	}
	for i, name := range names {
		names[i] = lower(name)
	}
	own := names[0]
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		others := services.ofAliases(e)
		if name == own {
			others = services.ofService(e)
		}
		services.add(e, others, tasksOf+name, tasks...)
		if len(vips) > 0 {
			services.add(e, others, name, vips...)
		} else {
			services.add(e, others, name, tasks...)
		}
	}
}

// containers adds the DNS names of a service's containers. Containers often have a hostname such as
// mail.example.com. If the service was deployed by a user who is restricted to certain stacks, such a name
// resolves to the container only for the container itself and its stack. Other clients get the real host,
// except on the stack's own networks. The parameter stack is the stack that the network belongs to.
func (n *Network) containers(e *api.Endpoint, id, stack string, muted map[string]bool) {
	hidden := e.Scope != nil && (stack == "" || !e.Scope.Owns(stack))
	add := func(t api.StartingTask, at api.Attachment, skip map[string]bool) {
		task := api.TaskName(e.ServiceName, &api.Task{Meta: api.Meta{ID: t.TaskID}, Slot: t.Slot, NodeID: t.NodeID})
		n.Hosts[at.Addr.Addr()] = task
		n.add(e, n.ofService(e), lower(task), at.Addr.Addr())
		for _, host := range t.Hosts {
			if skip[host] {
				continue
			}
			host, others := lower(host), n.ofAliases(e)
			if hidden && strings.Contains(host, ".") {
				others = nil
			}
			n.add(e, others, host, at.Addr.Addr())
		}
	}
	ready := map[string]bool{} // the host names of ready tasks, which a starting task may share
	for _, b := range e.Backends {
		for _, at := range b.Networks {
			if at.NetworkID != id || muted[b.NodeID] {
				continue
			}
			add(api.StartingTask{TaskID: b.TaskID, NodeID: b.NodeID, Slot: b.Slot, Hosts: b.Hosts}, at, nil)
			for _, host := range b.Hosts {
				if len(e.Starting) > 0 {
					ready[host] = true
				}
			}
		}
	}
	for _, t := range e.Starting {
		for _, at := range t.Networks {
			if at.NetworkID != id || muted[t.NodeID] {
				continue
			}
			add(t, at, ready)
			if !at.Dual {
				n.ipv4Only(at.Addr.Addr())
			}
		}
	}
}

// startedTasks returns the IP addresses, on one network, of the service's tasks that run but are not ready yet.
func startedTasks(e *api.Endpoint, id string, muted map[string]bool) (addrs []netip.Addr) {
	for _, t := range e.Starting {
		for _, at := range t.Networks {
			if t.Started && at.NetworkID == id && !muted[t.NodeID] {
				addrs = append(addrs, at.Addr.Addr())
			}
		}
	}
	return addrs
}

// addStandaloneContainer adds the DNS names of a standalone container for all clients. It does not add them to any stack's
// names, not even to the empty stack, so clients without a stack also prefer a service of the same name.
func (n *Network) addStandaloneContainer(r *api.Remote, id string) {
	for _, at := range r.Networks {
		if at.NetworkID != id {
			continue
		}
		n.Hosts[at.Addr.Addr()] = r.Names[0]
		if !at.Dual {
			n.ipv4Only(at.Addr.Addr())
		}
		for _, name := range r.Names {
			n.Names.add(lower(name), at.Addr.Addr())
		}
	}
}

// ipv4Only records IPv4 addresses that have no corresponding IPv6 address.
func (n *Network) ipv4Only(addrs ...netip.Addr) {
	for _, a := range addrs {
		if n.IPv6.IsValid() {
			n.IPv4Only[a] = true
		}
	}
}

// withIPv6 returns the given IPv4 addresses together with their corresponding IPv6 addresses.
func (n *Network) withIPv6(addrs []netip.Addr) []netip.Addr {
	out := slices.Clone(addrs)
	for _, a := range addrs {
		if v6 := api.EmbedIPv4(n.IPv6, a); v6.IsValid() && !n.IPv4Only[a] {
			out = append(out, v6)
		}
	}
	return out
}

func lower(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// Lookup resolves a name for one client. It returns the addresses from the first of the client's networks
// that has any. A name in the client's own stack takes priority over all other names, even while it has no
// address, because the same name in another stack refers to a different service. known reports whether the
// name is a cluster name, with or without addresses. The name may have a network name as its suffix.
func (z *Zone) Lookup(a Client, name string) (addrs []netip.Addr, known bool) {
	for _, names := range []func(*Network) Names{
		func(n *Network) Names { return n.Stacks[a.Stack] },
		func(n *Network) Names { return n.Names },
		func(n *Network) Names { return n.ScopedServices },
		func(n *Network) Names { return n.ScopedAliases },
	} {
		if addrs, known = z.lookup(a, name, names); known {
			break
		}
	}
	return addrs, known
}

func (z *Zone) lookup(a Client, name string, names func(*Network) Names) (addrs []netip.Addr, known bool) {
	name = lower(name)
	for _, id := range a.Networks {
		n := z.Networks[id]
		if n == nil {
			continue
		}
		for _, short := range []string{name, strings.TrimSuffix(name, "."+n.Name)} {
			found, ok := names(n)[short]
			known = known || ok
			switch {
			case len(found) == 0:
			case slices.Contains(a.Dual, id):
				return n.withIPv6(found), true
			default:
				return found, true
			}
		}
	}
	return nil, known
}

// Reverse returns the name of an IP address for one client, with the network name as its suffix. ours reports
// whether the address is in a cluster network, in which case no other DNS server can know its name.
func (z *Zone) Reverse(a Client, addr netip.Addr) (name string, ours bool) {
	for _, id := range a.Networks {
		n := z.Networks[id]
		if n == nil {
			continue
		}
		at := addr
		if v4, ok := api.EmbeddedIPv4(n.IPv6, addr); ok {
			at = v4
		}
		if host, ok := n.Hosts[at]; ok {
			return host + "." + n.Name, true
		}
		for _, s := range n.Subnets {
			ours = ours || s.Contains(at)
		}
	}
	return "", ours
}

func clientOf(a *api.Assignment) (c Client) {
	if a.Revision == nil {
		return c
	}
	c.Stack = a.Revision.Spec.Labels[api.StackLabel]
	if c.Stack == "" && a.Scope != nil {
		// A canary has no stack label of its own, so use the stack that is recorded in its access
		// restrictions (api.Scope).
		c.Stack = a.Scope.Stack
	}
	if spec := a.Revision.Spec.TaskTemplate.ContainerSpec; spec != nil && spec.DNSConfig != nil {
		c.OwnServers = len(spec.DNSConfig.Nameservers) > 0
	}
	return c
}
