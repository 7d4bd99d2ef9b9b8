package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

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

// HostIPLabel is the service label that lists the node IP addresses to which the service's published ports
// are bound. Docker's service spec has no field for this setting.
const HostIPLabel = SettingPrefix + "host-ip"

// HostIP is an IP address to which a published port is bound. An entry without a port applies to all ports
// that no other entry names.
type HostIP struct {
	Addr     netip.Addr
	Port     uint16 `json:",omitempty"`
	Protocol string `json:",omitempty"` // Protocol is the protocol of Port.
}

// String formats the entry in the syntax of HostIPLabel.
func (h HostIP) String() string {
	if h.Port == 0 {
		return h.Addr.String()
	}
	text := netip.AddrPortFrom(h.Addr, h.Port).String()
	if h.Protocol != "tcp" {
		text += "/" + h.Protocol
	}
	return text
}

// HostIPs are the entries of a HostIPLabel.
type HostIPs []HostIP

// ParseHostIPs parses the value of HostIPLabel.
func ParseHostIPs(label string) (HostIPs, error) {
	if label == "" {
		return nil, nil
	}
	var out HostIPs
	for entry := range strings.SplitSeq(label, ",") {
		entry = strings.TrimSpace(entry)
		if a, err := netip.ParseAddr(strings.Trim(entry, "[]")); err == nil {
			out = append(out, HostIP{Addr: a.Unmap()})
			continue
		}
		at, protocol, named := strings.Cut(entry, "/")
		if !named {
			protocol = "tcp"
		}
		p, err := netip.ParseAddrPort(at)
		if err != nil || p.Port() == 0 || !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
			return nil, fmt.Errorf("%q is neither an IP address nor an IP address with a port", entry)
		}
		out = append(out, HostIP{p.Addr().Unmap(), p.Port(), protocol})
	}
	return out, nil
}

// String formats the entries in the syntax of HostIPLabel.
func (h HostIPs) String() string {
	var all []string
	for _, e := range h {
		all = append(all, e.String())
	}
	return strings.Join(all, ",")
}

// Of returns the sorted IP addresses to which a published port is bound. It returns nil if the port is bound
// to all IP addresses.
func (h HostIPs) Of(protocol string, published uint16) []netip.Addr {
	var own, rest []netip.Addr
	for _, e := range h {
		switch {
		case e.Port == 0:
			rest = append(rest, e.Addr)
		case e.Port == published && e.Protocol == protocol:
			own = append(own, e.Addr)
		}
	}
	if own == nil {
		own = rest
	}
	if slices.ContainsFunc(own, netip.Addr.IsUnspecified) {
		return nil
	}
	slices.SortFunc(own, netip.Addr.Compare)
	return slices.Compact(own)
}

// Restrict reports whether an entry names a specific IP address, and not 0.0.0.0.
func (h HostIPs) Restrict() bool {
	return slices.ContainsFunc(h, func(e HostIP) bool { return !e.Addr.IsUnspecified() })
}

// Covers reports whether the user has chosen an IP address for a port. That includes 0.0.0.0, which says that the port is
// public on purpose.
func (h HostIPs) Covers(p swarm.PortConfig) bool {
	protocol := string(cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP))
	return slices.ContainsFunc(h, func(e HostIP) bool {
		return e.Port == 0 || uint32(e.Port) == p.PublishedPort && e.Protocol == protocol
	})
}

// HostIPsOf returns the HostIPLabel entries from a service's labels. The label was validated when the service
// was stored.
func HostIPsOf(labels map[string]string) HostIPs {
	all, _ := ParseHostIPs(labels[HostIPLabel])
	return all
}

// Name formats the port for messages, as in 127.0.0.1:5432/tcp, or 5432/tcp if the port is bound to all IP addresses.
func (p Port) Name() string {
	name := strconv.Itoa(int(p.Published)) + "/" + p.Protocol
	if len(p.HostIPs) == 0 {
		return name
	}
	return p.HostIPs[0].String() + ":" + name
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
