package swarmimport

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// planner builds the plan for migrating a Docker Swarm to shoal.
type planner struct {
	Plan
	state    State
	checks   Checks
	networks map[string]network.Inspect // The swarm's networks, keyed by ID.
	hosts    map[string]string          // The hostnames of the nodes, keyed by node ID.
}

// newPlan returns the migration plan for a Docker Swarm.
func newPlan(s State, checks Checks) Plan {
	p := &planner{Plan: Plan{Swarm: s.Cluster.ID}, state: s, checks: checks, networks: map[string]network.Inspect{}, hosts: map[string]string{}}
	for _, n := range s.Networks {
		p.networks[n.ID] = n
	}
	for _, n := range s.Nodes {
		p.hosts[n.ID] = n.Description.Hostname
	}
	p.cluster()
	p.nodes()
	if hasPublicNode(p.Nodes) {
		p.Notes = append(p.Notes, "a node has a public IP address, so WireGuard will encrypt the traffic between the nodes: "+
			"open 2378/udp between them, because WireGuard is slower over TCP")
	}
	for _, n := range sorted(s.Networks, func(n network.Inspect) string { return n.Name }) {
		p.network(n)
	}
	for _, f := range sorted(s.Secrets, func(f swarm.Secret) string { return f.Spec.Name }) {
		err := p.checks.Secret(f.Spec)
		if t := f.Spec.Templating; err == nil && t != nil && t.Name != "" {
			err = errors.New("the secret is a template, and Docker Swarm only reveals the rendered data that a task receives: " +
				"replace it with a secret without --template-driver")
		}
		p.add("secret", f.Spec.Name, err)
		p.Objects.Secrets = append(p.Objects.Secrets, f.Spec)
	}
	for _, f := range sorted(s.Configs, func(f swarm.Config) string { return f.Spec.Name }) {
		p.add("config", f.Spec.Name, p.checks.Config(f.Spec))
		p.Objects.Configs = append(p.Objects.Configs, f.Spec)
	}
	for _, service := range sorted(s.Services, func(s swarm.Service) string { return s.Spec.Name }) {
		p.service(service)
	}
	p.dependencies()
	p.attachments()
	p.keepAccepted()
	p.checkConflicts()
	p.keepAccepted()
	return p.Plan
}

func sorted[T any](list []T, name func(T) string) []T {
	return slices.SortedFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(name(a), name(b)) })
}

// add records an object in the migration plan. A non-nil err means that the object cannot be migrated, and
// notes describe what will be different afterwards.
func (p *planner) add(kind, name string, err error, notes ...string) *Change {
	c := Change{Kind: kind, Name: name, Action: Same, Notes: notes}
	switch {
	case err != nil:
		c.Action, c.Notes = Refused, append([]string{err.Error()}, notes...)
	case len(notes) > 0:
		c.Action = Differs
	}
	p.Changes = append(p.Changes, c)
	return &p.Changes[len(p.Changes)-1]
}

// cluster copies the settings of the Docker Swarm to the new cluster, except for the settings that shoal rejects.
func (p *planner) cluster() {
	has := p.state.Cluster
	want := &p.Objects.Cluster
	// Turn off volume home nodes, because the migrated services rely on how Docker Swarm handles volumes.
	want.Spec.Labels = map[string]string{api.VolumeHomesLabel: "false"}
	try := func(change func(*swarm.InitRequest)) error {
		next := *want
		change(&next)
		err := p.checks.Cluster(next)
		if err == nil {
			*want = next
		}
		return err
	}
	pools := func(size uint32) error {
		return try(func(r *swarm.InitRequest) { r.DefaultAddrPool, r.SubnetSize = has.DefaultAddrPool, size })
	}
	if err := pools(has.SubnetSize); err != nil {
		larger := has.SubnetSize
		for larger > 1 && pools(larger) != nil {
			larger--
		}
		if want.SubnetSize != 0 {
			p.Notes = append(p.Notes, fmt.Sprintf("%v: new networks will get /%d subnets", err, want.SubnetSize))
		} else {
			p.add("cluster", "address pools", err)
		}
	}
	for _, change := range []func(*swarm.InitRequest){
		func(r *swarm.InitRequest) { r.DataPathPort = has.DataPathPort },
		func(r *swarm.InitRequest) { r.Spec.Orchestration = has.Spec.Orchestration },
		func(r *swarm.InitRequest) { r.Spec.Dispatcher = has.Spec.Dispatcher },
		func(r *swarm.InitRequest) { r.Spec.TaskDefaults = has.Spec.TaskDefaults },
		func(r *swarm.InitRequest) { r.Spec.CAConfig.NodeCertExpiry = has.Spec.CAConfig.NodeCertExpiry },
	} {
		if err := try(change); err != nil {
			p.Notes = append(p.Notes, fmt.Sprintf("%v: the new cluster uses the default value", err))
		}
	}
	if has.Spec.EncryptionConfig.AutoLockManagers {
		p.Notes = append(p.Notes, `the old cluster has autolock enabled; enable it in the new cluster after the move: "shoal swarm update --autolock"`)
	}
	if len(has.Spec.CAConfig.ExternalCAs) > 0 {
		p.Notes = append(p.Notes, "the external certificate authority will not be used: nodes get certificates from the new cluster's own root CA")
	}
}

// nodes sorts the nodes into migration order: first the node that was queried, then the other managers, then
// the workers.
func (p *planner) nodes() {
	names := map[string]int{}
	for _, n := range p.state.Nodes {
		names[n.Description.Hostname]++
	}
	rank := func(n swarm.Node) int {
		switch {
		case n.ID == p.state.Self.NodeID:
			return 0
		case n.Spec.Role == swarm.NodeRoleManager:
			return 1
		}
		return 2
	}
	all := slices.SortedFunc(slices.Values(p.state.Nodes), func(a, b swarm.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Description.Hostname, b.Description.Hostname), cmp.Compare(a.ID, b.ID))
	})
	for _, n := range all {
		node := Node{ID: n.ID, Name: n.Description.Hostname, Addr: p.addr(n), Role: n.Spec.Role, Availability: n.Spec.Availability, Labels: n.Spec.Labels}
		if role := n.Spec.Labels[roleLabel]; role != "" {
			node.Role = swarm.NodeRole(role)
		}
		node.Labels = maps.Clone(node.Labels)
		maps.DeleteFunc(node.Labels, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
		if n.Spec.Labels[movedLabel] != "" && n.Status.State != swarm.NodeStateReady {
			p.Notes = append(p.Notes, node.Name+" has moved already: join the other nodes to its cluster with the command that "+
				"was printed on that node")
			continue
		}
		note := func(text string, args ...any) { node.Notes = append(node.Notes, fmt.Sprintf(text, args...)) }
		switch n.Status.State {
		case swarm.NodeStateReady:
		case swarm.NodeStateDown:
			note("the node is down: start it, or remove it with \"docker node rm %s\"", n.ID)
		default:
			note("the node's state is %s: wait until it is ready", n.Status.State)
		}
		if os := n.Description.Platform.OS; os != "" && os != "linux" {
			note("the node runs %s, and shoal needs Linux: it cannot be moved", os)
		}
		if names[node.Name] > 1 {
			note("%d nodes have this hostname, so constraints on node.hostname match all of them; "+
				"give each node a unique hostname before the move", names[node.Name])
		}
		p.Nodes = append(p.Nodes, node)
	}
}

// addr returns the IP address of a node. It avoids the status address for managers, because a manager may
// report its own address as 0.0.0.0.
func (p *planner) addr(n swarm.Node) string {
	if n.ID == p.state.Self.NodeID {
		return p.state.Self.NodeAddr
	}
	if m := n.ManagerStatus; m != nil {
		if host, _, err := net.SplitHostPort(m.Addr); err == nil {
			return host
		}
	}
	return n.Status.Addr
}

// vniOption is the driver option in which Docker Swarm stores the VXLAN ID that it allocated for a network.
const vniOption = "com.docker.network.driver.overlay.vxlanid_list"

// network converts a swarm-scoped network for the new cluster. Networks that are local to a Docker Engine
// stay on their node.
func (p *planner) network(n network.Inspect) {
	if n.Scope != "swarm" || n.ConfigOnly || predefined(n) {
		return
	}
	request := network.CreateRequest{Name: n.Name, CreateOptions: network.CreateOptions{
		Driver: n.Driver, Internal: n.Internal, Attachable: n.Attachable, Labels: n.Labels, Options: map[string]string{},
		IPAM: &network.IPAM{Driver: n.IPAM.Driver, Options: n.IPAM.Options},
	}}
	if n.EnableIPv6 { // Networks without IPv6 get the new cluster's default, which is no IPv6.
		request.EnableIPv6 = &n.EnableIPv6
	}
	if n.ConfigFrom.Network != "" {
		request.ConfigFrom, request.Scope = &n.ConfigFrom, n.Scope
	}
	for name, value := range n.Options {
		if name != vniOption {
			request.Options[name] = value
		}
	}
	chosen := false
	for _, c := range n.IPAM.Config {
		chosen = chosen || !p.fromPool(c.Subnet)
		request.IPAM.Config = append(request.IPAM.Config, network.IPAMConfig{Subnet: c.Subnet, IPRange: c.IPRange, Gateway: c.Gateway})
	}
	if n.Ingress {
		if n.Name != "ingress" || chosen {
			p.add("network", n.Name, nil, "the new cluster has its own ingress network, with its own IP addresses")
		}
		return
	}
	p.add("network", n.Name, p.checks.Network(request))
	p.Objects.Networks = append(p.Objects.Networks, request)
}

// predefined reports whether the network is host or bridge, which exist on every node.
func predefined(n network.Inspect) bool { return n.Name == "host" || n.Name == "bridge" }

// attachments adds notes about standalone containers on the swarm's networks. These containers are
// disconnected from the networks when their node migrates.
func (p *planner) attachments() {
	on := map[string][]string{}
	for _, t := range p.state.Attachments {
		if t.Status.State != swarm.TaskStateRunning {
			continue
		}
		for _, a := range t.Spec.Networks {
			name := p.networks[a.Target].Name
			on[name] = append(on[name], p.hosts[t.NodeID])
		}
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		if nodes := on[c.Name]; c.Kind == "network" && len(nodes) > 0 {
			c.Notes = append(c.Notes, fmt.Sprintf("standalone containers use this network on %s: "+
				"after their node has moved, attach them again: \"docker network connect %s CONTAINER\"", joinSorted(nodes), c.Name))
			if c.Action == Same {
				c.Action = Differs
			}
		}
	}
}

// keepAccepted removes the objects that the migration plan rejects or skips from the list of objects to
// create in the new cluster.
func (p *planner) keepAccepted() {
	out := map[string]bool{}
	for _, c := range p.Changes {
		out[c.Kind+" "+c.Name] = c.Action == Refused || c.Action == Again
	}
	o := &p.Objects
	o.Networks = slices.DeleteFunc(o.Networks, func(n network.CreateRequest) bool { return out["network "+n.Name] })
	o.Secrets = slices.DeleteFunc(o.Secrets, func(s swarm.SecretSpec) bool { return out["secret "+s.Name] })
	o.Configs = slices.DeleteFunc(o.Configs, func(c swarm.ConfigSpec) bool { return out["config "+c.Name] })
	o.Services = slices.DeleteFunc(o.Services, func(s Service) bool { return out["service "+s.Spec.Name] })
}

// joinSorted returns the names sorted, without duplicates, and separated by commas.
func joinSorted(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

// clone returns a deep copy of a value that the API returned.
func clone[T any](v T) (out T) {
	raw, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(raw, &out)
	}
	if err != nil {
		return v // This cannot happen, because a value that was decoded from JSON can be encoded again.
	}
	return out
}

// fromPool reports whether Docker Swarm may have allocated a subnet automatically from its address pool.
// Users can also choose such subnets, and firewall rules may refer to them, so all subnets are kept. If two
// subnets conflict, the subnet from the pool is the one that is replaced.
func (p *planner) fromPool(subnet string) bool {
	prefix, err := netip.ParsePrefix(subnet)
	if err != nil {
		return false
	}
	pools, size := p.state.Cluster.DefaultAddrPool, int(p.state.Cluster.SubnetSize)
	if len(pools) == 0 {
		pools = []string{"10.0.0.0/8"}
	}
	if size == 0 {
		size = 24
	}
	for _, text := range pools {
		pool, err := netip.ParsePrefix(text)
		if err == nil && prefix.Bits() == size && pool.Bits() <= size && pool.Contains(prefix.Addr()) {
			return true
		}
	}
	return false
}

// checkConflicts marks the objects that the new cluster would reject because they conflict with other objects. A
// conflicting network gets a different subnet instead of being rejected.
func (p *planner) checkConflicts() {
	o := &p.Objects
	order := func() {
		slices.SortStableFunc(o.Networks, func(a, b network.CreateRequest) int { return p.rank(a) - p.rank(b) })
	}
	order()
	defer order() // Sort again afterwards, because some networks may have lost their subnet.
	var nodes []string
	for _, n := range p.Nodes {
		nodes = append(nodes, n.Addr)
	}
	var services []swarm.ServiceSpec
	for _, s := range o.Services {
		services = append(services, s.Spec)
	}
	refused, err := p.checks.Together(o.Cluster, nodes, o.Networks, services)
	if err != nil {
		p.add("cluster", "settings", err)
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		err := refused[c.Kind+" "+c.Name]
		if err == nil || c.Action == Refused || c.Action == Again {
			continue
		}
		if n := slices.IndexFunc(o.Networks, func(n network.CreateRequest) bool { return n.Name == c.Name }); c.Kind == "network" &&
			len(o.Networks[n].IPAM.Config) > 0 {
			o.Networks[n].IPAM.Config = nil
			c.Action, c.Notes = Differs, append(c.Notes, fmt.Sprintf("the network will get a different subnet: %v", err))
			continue
		}
		c.Action, c.Notes = Refused, append([]string{err.Error()}, c.Notes...)
	}
}

// rank orders networks so that subnets chosen by a user are allocated first, and networks that need a new
// subnet come last.
func (p *planner) rank(n network.CreateRequest) int {
	switch {
	case len(n.IPAM.Config) == 0:
		return 2
	case slices.ContainsFunc(n.IPAM.Config, func(c network.IPAMConfig) bool { return !p.fromPool(c.Subnet) }):
		return 0
	}
	return 1
}
