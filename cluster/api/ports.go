package api

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// MaxPorts is the number of ports that a service can publish. Docker's API has one item for each port of a range, and
// that many fit into MaxBody.
const MaxPorts = 40_000

// ManyPorts is about the number of ports that fit into a spec without ranges. Only a spec with more ports is rewritten to have
// ranges, so a smaller one stays as every node can read it.
const ManyPorts = 1000

// ComparePorts defines a sort order for published ports, so that lists of ports can be compared. The order of
// ports in a spec has no meaning, and the Docker CLI has changed it between versions.
func ComparePorts(a, b swarm.PortConfig) int {
	return cmp.Or(
		cmp.Compare(a.PublishedPort, b.PublishedPort), cmp.Compare(a.TargetPort, b.TargetPort),
		cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.PublishMode, b.PublishMode), cmp.Compare(a.Name, b.Name),
	)
}

// TaskPorts holds the parts of a service's port configuration that are fixed when a task is created. A
// container's ports cannot change, and a container can neither join nor leave the ingress network.
type TaskPorts struct {
	Ingress bool // Ingress is true if the tasks are attached to the ingress network.
	Host    []swarm.PortConfig
	// HostIPs holds the bind IP addresses for each port in Host. It is set only if some port is bound to
	// specific IP addresses.
	HostIPs [][]netip.Addr `json:",omitempty"`
}

// TaskPortsOf returns the TaskPorts of a spec whose defaults have been filled in.
func TaskPortsOf(spec *swarm.ServiceSpec) TaskPorts {
	out := TaskPorts{Ingress: OnIngress(spec.Labels)}
	if spec.EndpointSpec == nil {
		return out
	}
	for _, p := range spec.EndpointSpec.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			out.Host = append(out.Host, p)
		} else {
			out.Ingress = true
		}
	}
	slices.SortFunc(out.Host, ComparePorts)
	if bound := HostIPsOf(spec.Labels); bound.Restrict() {
		for _, p := range out.Host {
			out.HostIPs = append(out.HostIPs, bound.Of(string(p.Protocol), uint16(p.PublishedPort)))
		}
	}
	return out
}

// PortsOf returns the published ports of a spec, in both modes.
func PortsOf(spec *swarm.ServiceSpec) []swarm.PortConfig {
	if spec.EndpointSpec == nil {
		return nil
	}
	return spec.EndpointSpec.Ports
}

// PublishesIngress reports whether a spec publishes ports through the routing mesh.
func PublishesIngress(s *swarm.ServiceSpec) bool {
	return s.EndpointSpec != nil && slices.ContainsFunc(s.EndpointSpec.Ports, func(p swarm.PortConfig) bool {
		return p.PublishMode != swarm.PortConfigPublishModeHost
	})
}

// IsWebPort reports whether a port is one that the built-in reverse proxy uses (TCP 80 or 443). While
// something else uses such a port, the reverse proxy stops serving its routes on all nodes.
func IsWebPort(protocol string, port uint32) bool {
	return protocol == string(swarm.PortConfigProtocolTCP) && (port == 80 || port == 443)
}

// WebPorts returns the reverse proxy ports (80 and 443) that a service takes for its own use. A service that
// runs Traefik always counts as using both ports, regardless of how it gets them.
func (s *Service) WebPorts() (out []uint16) {
	for _, p := range s.Endpoint.Ports {
		if IsWebPort(string(p.Protocol), p.PublishedPort) {
			out = append(out, uint16(p.PublishedPort))
		}
	}
	if RunsTraefik(&s.Spec) {
		out = append(out, 80, 443)
	}
	return out
}

// Name formats the port for messages, as in 127.0.0.1:5432/tcp, or 5432/tcp if the port is bound to all IP addresses.
func (p Port) Name() string { return PortRun{Port: p, Count: 1}.Name() }

// PortRun is a range of published ports that starts with Port.
type PortRun struct {
	Port
	Count int
	// HasOneTarget is set for a range such as 8000-8100:80. Otherwise the target ports are consecutive, too.
	HasOneTarget bool
}

// Name is like Port.Name, as in 10000-20000/udp.
func (r PortRun) Name() string {
	name := r.PublishedRange().String() + "/" + r.Protocol
	if len(r.HostIPs) == 0 {
		return name
	}
	return r.HostIPs[0].String() + ":" + name
}

// PublishedRange returns the published ports. They are 0 until the cluster has chosen them.
func (r PortRun) PublishedRange() PortRange {
	if r.Published == 0 {
		return PortRange{}
	}
	return PortRange{First: r.Published, Last: r.Published + uint16(r.Count-1)}
}

// TargetRange returns the target ports.
func (r PortRun) TargetRange() PortRange {
	return PortRange{First: r.Target, Last: r.at(r.Count - 1).Target}
}

// minPortRun is the length from which messages name a range. Fewer consecutive ports usually have different purposes.
const minPortRun = 5

// PortRuns returns a service's ports for messages, with one item for each range. bound may be nil.
func PortRuns(configs []swarm.PortConfig, bound HostIPs) []PortRun {
	ports := make([]Port, len(configs))
	for i, config := range configs {
		p := Port{Protocol: string(config.Protocol), Target: uint16(config.TargetPort), Published: uint16(config.PublishedPort)}
		p.HostIPs = bound.Of(p.Protocol, p.Published)
		ports[i] = p
	}
	return RunsOf(ports)
}

// RunsOf returns one item for each range of ports, and one for each other port, in the order of the list.
func RunsOf(ports []Port) (out []PortRun) {
	// Ranges of different protocols or IP addresses alternate in a sorted list, so each has its own last run.
	type kind struct {
		protocol string
		hostIP   netip.Addr
	}
	last := map[kind]*PortRun{}
	runOf := make([]*PortRun, len(ports))
	for i, p := range ports {
		k := kind{protocol: p.Protocol}
		if len(p.HostIPs) > 0 {
			k.hostIP = p.HostIPs[0]
		}
		if last[k] == nil || !last[k].extend(p) {
			last[k] = &PortRun{Port: p, Count: 1}
		}
		runOf[i] = last[k]
	}
	isListed := map[*PortRun]bool{}
	for i, r := range runOf {
		switch {
		case r.Count < minPortRun:
			out = append(out, PortRun{Port: ports[i], Count: 1})
		case !isListed[r]:
			isListed[r] = true
			out = append(out, *r)
		}
	}
	return out
}

// extend adds a port to the run if it is the next one, and reports whether it is.
func (r *PortRun) extend(p Port) bool {
	longer := *r
	if r.Count == 1 {
		longer.HasOneTarget = p.Target == r.Target && r.Published != 0
	}
	next := longer.at(r.Count)
	if p.Target != next.Target || p.Published != next.Published || !slices.Equal(p.HostIPs, r.HostIPs) {
		return false
	}
	longer.Count++
	*r = longer
	return true
}

// at returns the port at an index of the run.
func (r PortRun) at(i int) Port {
	p := r.Port
	if !r.HasOneTarget {
		p.Target += uint16(i)
	}
	if p.Published != 0 {
		p.Published += uint16(i)
	}
	return p
}

// Overlaps reports whether two published ports conflict, so that they cannot both be open on the same node.
func (p Port) Overlaps(o Port) bool {
	return p.Protocol == o.Protocol && p.Published == o.Published &&
		(len(p.HostIPs) == 0 || len(o.HostIPs) == 0 || slices.ContainsFunc(p.HostIPs, func(a netip.Addr) bool { return slices.Contains(o.HostIPs, a) }))
}

// PutHostIPs completes the port list of an endpoint received from the leader. It adds the ports that are
// bound to specific IP addresses, and fills in those IP addresses.
func (e *Endpoint) PutHostIPs() {
	if all, err := ParseHostIPs(e.HostIP); err == nil && len(all) > 0 {
		e.Ports, e.BoundPorts = slices.Concat(e.Ports, e.BoundPorts), nil
		for i, p := range e.Ports {
			e.Ports[i].HostIPs = all.Of(p.Protocol, p.Published)
		}
	}
	if !slices.ContainsFunc(e.Backends, func(b Backend) bool { return len(b.BoundPorts) > 0 }) {
		return
	}
	e.Backends = slices.Clone(e.Backends)
	for i, b := range e.Backends {
		if len(b.BoundPorts) > 0 {
			e.Backends[i].Ports, e.Backends[i].BoundPorts = slices.Concat(b.Ports, b.BoundPorts), nil
		}
	}
}
