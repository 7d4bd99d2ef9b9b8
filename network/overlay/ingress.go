package overlay

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Ingress says to which addresses on the ingress network the tasks of this node may connect. The client's node decides
// that, because only it sees whether a client has used a published port or a task's own address.
type Ingress struct {
	Network string // the ID of the ingress network
	Subnets []netip.Prefix
	// Tasks has this node's tasks on the network, and the other tasks of their stacks. It is sorted by address.
	Tasks []StackTask
	// ScrapeTargets has the ports of other stacks that tasks with MayScrape can use. It is sorted.
	ScrapeTargets []netip.AddrPort
}

// StackTask is the address of a task on the ingress network.
type StackTask struct {
	Addr netip.Addr
	// Stack is the same for all tasks that may connect to each other; see stackKey.
	Stack     string
	IsLocal   bool
	MayScrape bool // The task is on this node, and does not belong to a preview environment.
}

func compileIngress(state *api.NodeState, own map[attached]*api.Assignment) (in Ingress) {
	for _, n := range Compile(&api.NodeState{Networks: state.Networks}).Networks {
		if n.Ingress {
			in.Network, in.Subnets = n.ID, n.Subnets
		}
	}
	services := servicesByName{}
	for _, e := range state.Endpoints {
		services[e.ServiceName] = e
	}
	tasks, localStacks, hasScraper := map[netip.Addr]StackTask{}, map[string]bool{}, false
	for at, a := range own {
		if at.network == in.Network {
			id := api.IdentityOf(&a.Revision.Spec)
			task := StackTask{Addr: at.addr, Stack: services.stackKey(id), IsLocal: true, MayScrape: services.mayScrape(id)}
			tasks[at.addr], localStacks[task.Stack] = task, true
			hasScraper = hasScraper || task.MayScrape
		}
	}
	add := func(stack string, networks []api.Attachment) {
		addr := in.addrOf(networks)
		if _, isKnown := tasks[addr]; addr.IsValid() && !isKnown {
			tasks[addr] = StackTask{Addr: addr, Stack: stack}
		}
	}
	eachTaskOf(localStacks, state, services, add)
	in.Tasks = slices.SortedFunc(maps.Values(tasks), func(a, b StackTask) int { return a.Addr.Compare(b.Addr) })
	if hasScraper {
		in.ScrapeTargets = in.scrapeTargets(state)
	}
	return in
}

// eachTaskOf calls add for the tasks of some stacks that the node knows. A task that serves is a backend of its service. A
// task that is starting or stopping is a remote task, if it shares another network with this node.
func eachTaskOf(stacks map[string]bool, state *api.NodeState, services servicesByName, add func(stack string, networks []api.Attachment)) {
	if len(stacks) == 0 {
		return
	}
	for _, r := range state.Remotes {
		if r.Service == nil {
			continue
		}
		if stack := services.stackKey(*r.Service); stacks[stack] {
			add(stack, r.Networks)
		}
	}
	for _, e := range state.Endpoints {
		id := api.Identity{Name: e.ServiceName, Stack: e.Stack}
		if e.Canary != nil {
			id.CanaryOf = e.Canary.Of
		}
		stack := services.stackKey(id)
		if !stacks[stack] {
			continue
		}
		for i := range e.Backends {
			add(stack, e.Backends[i].Networks)
		}
	}
}

func (in *Ingress) scrapeTargets(state *api.NodeState) (targets []netip.AddrPort) {
	for _, e := range state.Endpoints {
		for _, port := range e.ScrapePorts {
			for i := range e.Backends {
				if addr := in.addrOf(e.Backends[i].Networks); addr.IsValid() {
					targets = append(targets, netip.AddrPortFrom(addr, port))
				}
			}
		}
	}
	slices.SortFunc(targets, netip.AddrPort.Compare)
	return targets
}

// addrOf returns a task's address on the ingress network, or the zero address.
func (in *Ingress) addrOf(networks []api.Attachment) netip.Addr {
	for _, at := range networks {
		if at.NetworkID == in.Network && at.Addr.Addr().Is4() {
			return at.Addr.Addr()
		}
	}
	return netip.Addr{}
}

func (in *Ingress) contains(addr netip.Addr) bool {
	return slices.ContainsFunc(in.Subnets, func(subnet netip.Prefix) bool { return subnet.Contains(addr) })
}

func (in *Ingress) equal(other *Ingress) bool {
	return slices.Equal(in.Subnets, other.Subnets) && slices.Equal(in.Tasks, other.Tasks) && slices.Equal(in.ScrapeTargets, other.ScrapeTargets)
}

// ipv6 returns the same rules for the IPv6 addresses of the tasks, or no rules if the network has no IPv6.
func (in *Ingress) ipv6(networks map[string]*api.Network) Ingress {
	n := networks[in.Network]
	if n == nil || !n.RoutedIPv6().IsValid() {
		return Ingress{}
	}
	out := Ingress{Network: in.Network, Subnets: ipv6Network(n, Network{}).Subnets}
	for _, task := range in.Tasks {
		task.Addr = n.IPv6Of(task.Addr)
		out.Tasks = append(out.Tasks, task)
	}
	for _, target := range in.ScrapeTargets {
		out.ScrapeTargets = append(out.ScrapeTargets, netip.AddrPortFrom(n.IPv6Of(target.Addr()), target.Port()))
	}
	return out
}

// servicesByName holds the endpoints that a node knows. These include all services that are on the ingress network.
type servicesByName map[string]*api.Endpoint

// stackKey returns the name of a task's stack. A service without a stack is a stack of its own, and a canary belongs to
// its original service. The identity is that of the task's revision, so the service's present stack takes precedence.
func (s servicesByName) stackKey(id api.Identity) string {
	name := cmp.Or(id.CanaryOf, id.Name)
	if e := s[name]; e != nil {
		id.Stack = e.Stack
	}
	if id.Stack == "" {
		return "service " + name
	}
	return "stack " + id.Stack
}

func (s servicesByName) mayScrape(id api.Identity) bool {
	e := s[cmp.Or(id.CanaryOf, id.Name)]
	return e != nil && e.PreviewOf == ""
}
