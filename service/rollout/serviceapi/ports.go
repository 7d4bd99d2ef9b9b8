package serviceapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

func validateEndpoint(e *swarm.EndpointSpec) error {
	if !control.OneOf(e.Mode, swarm.ResolutionModeVIP, swarm.ResolutionModeDNSRR) {
		return control.Invalid("invalid resolution mode: %q: --endpoint-mode must be vip or dnsrr", e.Mode)
	}
	type key struct {
		protocol swarm.PortConfigProtocol
		port     uint32
	}
	seen := map[key]bool{}
	for _, p := range e.Ports {
		switch {
		case !control.OneOf(p.Protocol, swarm.PortConfigProtocolTCP, swarm.PortConfigProtocolUDP, swarm.PortConfigProtocolSCTP):
			return control.Invalid("EndpointSpec: invalid protocol %q of %s: must be tcp, udp or sctp", p.Protocol, portName(p))
		case !control.OneOf(p.PublishMode, swarm.PortConfigPublishModeIngress, swarm.PortConfigPublishModeHost):
			return control.Invalid("EndpointSpec: invalid publish mode %q of %s: must be ingress or host", p.PublishMode, portName(p))
		case p.TargetPort < 1 || p.TargetPort > 65535:
			return control.Invalid("EndpointSpec: invalid target port %d: must be between 1 and 65535", p.TargetPort)
		case p.PublishedPort > 65535:
			return control.Invalid("EndpointSpec: invalid published port %d: must be between 1 and 65535", p.PublishedPort)
		case e.Mode == swarm.ResolutionModeDNSRR && p.PublishMode == swarm.PortConfigPublishModeIngress:
			return control.Invalid(
				"EndpointSpec: port published with ingress mode can't be used with dnsrr mode: publish %s with mode=host, or use --endpoint-mode vip",
				portName(p),
			)
		case p.PublishedPort == 0:
			continue
		case seen[key{p.Protocol, p.PublishedPort}]:
			return control.Invalid("EndpointSpec: duplicate published ports provided: %d/%s twice", p.PublishedPort, p.Protocol)
		}
		seen[key{p.Protocol, p.PublishedPort}] = true
	}
	return nil
}

// portName formats a port for error messages, in the syntax that is used to publish the port.
func portName(p swarm.PortConfig) string {
	if p.PublishedPort == 0 {
		return fmt.Sprintf("port %d/%s", p.TargetPort, p.Protocol)
	}
	return fmt.Sprintf("port %d:%d/%s", p.PublishedPort, p.TargetPort, p.Protocol)
}

// checkHostPorts rejects ports published in host mode on which the task could not reply to clients. For tasks
// on the engine's own bridge network, the engine forwards the port. For tasks on cluster networks, the shoal
// node forwards the port, and the replies need at least one network that is not internal.
func checkHostPorts(v *store.View, spec *swarm.ServiceSpec) error {
	on, out := api.PublishesIngress(spec), api.PublishesIngress(spec)
	for _, a := range spec.TaskTemplate.Networks {
		if n, ok := v.Networks.Get(a.Target); ok {
			on, out = true, out || !n.Spec.Internal
		}
	}
	for _, p := range spec.EndpointSpec.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost && on && !out {
			return control.Invalid("EndpointSpec: port %d/%s is published in host mode, but all networks of the service are "+
				"internal, so the service could not respond to clients", cmp.Or(p.PublishedPort, p.TargetPort), p.Protocol)
		}
	}
	return nil
}

// newIngress returns the ingress ports of s that the old version of the service did not publish, or published
// on different host IP addresses.
func newIngress(s, old *api.Service) (wanted []api.Port) {
	had := map[api.SocketPort][]netip.Addr{}
	if old != nil {
		for _, p := range ingressPorts(old) {
			had[api.SocketPort{Protocol: p.Protocol, Number: p.Published}] = p.HostIPs
		}
	}
	for _, p := range ingressPorts(s) {
		hostIPs, isPublished := had[api.SocketPort{Protocol: p.Protocol, Number: p.Published}]
		if !isPublished || !slices.Equal(hostIPs, p.HostIPs) {
			wanted = append(wanted, p)
		}
	}
	return wanted
}

func ingressPorts(s *api.Service) (out []api.Port) {
	bound := api.HostIPsOf(s.Spec.Labels)
	for _, p := range s.Endpoint.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeIngress {
			protocol, published := string(p.Protocol), uint16(p.PublishedPort)
			out = append(out, api.Port{Protocol: protocol, Target: uint16(p.TargetPort), Published: published, HostIPs: bound.Of(protocol, published)})
		}
	}
	return out
}

// isUserChosenPort reports whether the user specified this published port explicitly.
func isUserChosenPort(spec *swarm.EndpointSpec, o control.NodePortOwner) bool {
	return slices.ContainsFunc(spec.Ports, func(p swarm.PortConfig) bool {
		return string(p.Protocol) == o.Protocol && p.PublishedPort == uint32(o.Port)
	})
}

// portInUseError returns the error for a port that is in use, and names the port's owner. The UDP socket of the
// tunnels between nodes belongs to the kernel, so a node finds no process that owns that port.
func portInUseError(o control.NodePortOwner, cl *api.Cluster) error {
	if cl != nil && o.Protocol == string(swarm.PortConfigProtocolUDP) && uint32(o.Port) == cl.DataPathPort {
		return control.Invalid("port %d/udp is used on every node for the traffic between tasks: publish another port", o.Port)
	}
	if o.Owner == "" {
		return control.Invalid("port %d/%s is already in use on node %s: free it there, or publish another port", o.Port, o.Protocol, o.Node)
	}
	return control.Invalid("port %d/%s is already in use on node %s by %s: stop that program, or publish another port", o.Port, o.Protocol, o.Node, o.Owner)
}
