package swarmimport

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// planner collects a plan.
type planner struct {
	Plan
	state    State
	checks   Checks
	networks map[string]network.Inspect // by ID
	hosts    map[string]string          // names of nodes by ID
}

// newPlan returns the plan for a swarm.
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
	for _, n := range sorted(s.Networks, func(n network.Inspect) string { return n.Name }) {
		p.network(n)
	}
	for _, f := range sorted(s.Secrets, func(f swarm.Secret) string { return f.Spec.Name }) {
		err := p.checks.Secret(f.Spec)
		if t := f.Spec.Templating; err == nil && t != nil && t.Name != "" {
			err = errors.New("it is a template, and the swarm tells only what a task gets from it: replace it with a secret without --template-driver")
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
	p.together()
	p.keepAccepted()
	return p.Plan
}

func sorted[T any](list []T, name func(T) string) []T {
	return slices.SortedFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(name(a), name(b)) })
}

// add records an object: err refuses it, notes say what differs.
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

// cluster keeps the settings of the swarm, except those that shoal refuses.
func (p *planner) cluster() {
	has := p.state.Cluster
	want := &p.Objects.Cluster
	want.Spec.Labels = map[string]string{api.VolumeHomesLabel: "false"} // its services rely on Swarm's way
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
			p.Notes = append(p.Notes, fmt.Sprintf("%v: new networks get /%d", err, want.SubnetSize))
		} else {
			p.add("cluster", "address pools", err)
		}
	}
	for _, change := range []func(*swarm.InitRequest){
		func(r *swarm.InitRequest) { r.DataPathPort = has.DataPathPort },
		func(r *swarm.InitRequest) { r.Spec.Orchestration = has.Spec.Orchestration },
		func(r *swarm.InitRequest) { r.Spec.Dispatcher = has.Spec.Dispatcher },
		func(r *swarm.InitRequest) { r.Spec.CAConfig.NodeCertExpiry = has.Spec.CAConfig.NodeCertExpiry },
	} {
		if err := try(change); err != nil {
			p.Notes = append(p.Notes, fmt.Sprintf("%v: the new cluster has the default", err))
		}
	}
	if has.Spec.EncryptionConfig.AutoLockManagers {
		p.Notes = append(p.Notes, `managers are locked now; lock the new ones after the move: "shoal swarm update --autolock"`)
	}
	if len(has.Spec.CAConfig.ExternalCAs) > 0 {
		p.Notes = append(p.Notes, "the external certificate authority is not used: nodes get certificates of the new cluster's own root")
	}
	if d := has.Spec.TaskDefaults.LogDriver; d != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("services without a log driver get %s by default now; in shoal, they get the default of each node's engine (daemon.json)", d.Name))
	}
}

// nodes orders them as they should move: first the one that was asked, then the other managers, then the workers.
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
			p.Notes = append(p.Notes, node.Name+" has moved already: the others join its cluster with the command that was printed there")
			continue
		}
		note := func(text string, args ...any) { node.Notes = append(node.Notes, fmt.Sprintf(text, args...)) }
		switch n.Status.State {
		case swarm.NodeStateReady:
		case swarm.NodeStateDown:
			note("it is down: start it, or remove it with \"docker node rm %s\"", n.ID)
		default:
			note("it is %s: wait until it is ready", n.Status.State)
		}
		if os := n.Description.Platform.OS; os != "" && os != "linux" {
			note("it runs %s, and shoal needs Linux: it cannot move", os)
		}
		if names[node.Name] > 1 {
			note("%d nodes have this name: constraints on node.hostname fit all of them; give each its own before the move", names[node.Name])
		}
		p.Nodes = append(p.Nodes, node)
	}
}

// addr returns a node's address. A manager may know itself as 0.0.0.0.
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

// vniOption is where the allocator of Docker Swarm notes the identifier that it chose.
const vniOption = "com.docker.network.driver.overlay.vxlanid_list"

// network converts a network of the cluster; the engine's own stay with their node.
func (p *planner) network(n network.Inspect) {
	if n.Scope != "swarm" || n.ConfigOnly || predefined(n) {
		return
	}
	request := network.CreateRequest{Name: n.Name, CreateOptions: network.CreateOptions{
		Driver: n.Driver, Internal: n.Internal, Attachable: n.Attachable, Labels: n.Labels, Options: map[string]string{},
		IPAM: &network.IPAM{Driver: n.IPAM.Driver, Options: n.IPAM.Options},
	}}
	if n.EnableIPv6 { // others get it if the new cluster has it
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
			p.add("network", n.Name, nil, "the new cluster has an ingress network of its own, with its own addresses")
		}
		return
	}
	p.add("network", n.Name, p.checks.Network(request))
	p.Objects.Networks = append(p.Objects.Networks, request)
}

// predefined reports whether every node has the network: host and bridge.
func predefined(n network.Inspect) bool { return n.Name == "host" || n.Name == "bridge" }

// attachments reports standalone containers on the cluster's networks: they lose these with the node.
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
			c.Notes = append(c.Notes, fmt.Sprintf("standalone containers use it on %s: after the node has moved, attach them again: \"docker network connect %s CONTAINER\"", listed(nodes), c.Name))
			if c.Action == Same {
				c.Action = Differs
			}
		}
	}
}

// keepAccepted removes refused objects from what is created.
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

// listed returns distinct names in order.
func listed(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

// clone copies a value that the API returned.
func clone[T any](v T) (out T) {
	raw, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(raw, &out)
	}
	if err != nil {
		return v // what came as JSON is also valid JSON now
	}
	return out
}
