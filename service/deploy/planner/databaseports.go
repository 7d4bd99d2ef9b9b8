package planner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// refuseDatabasePorts refuses a Compose project that would newly publish the port of a database on all IP addresses without
// saying so. Such a line is usually meant for a developer's machine. Stack files are written for servers.
func (p *planner) refuseDatabasePorts() {
	if p.stack.Semantics != compose.ComposeSemantics {
		return
	}
	for _, s := range p.stack.Services {
		for _, port := range UnboundDatabasePorts(&s.Spec) {
			if !p.isPublic(port) {
				p.refuseDatabasePort(s.Spec.Name, port)
			}
		}
	}
}

// UnboundDatabasePorts returns the ports of databases and caches that a spec publishes without naming an IP address.
func UnboundDatabasePorts(spec *swarm.ServiceSpec) (ports []swarm.PortConfig) {
	hostIPs := api.HostIPsOf(spec.Labels)
	for _, port := range api.PortsOf(spec) {
		if isTCP(port) && api.DatabaseOn(uint16(port.TargetPort)) != "" && !hostIPs.Covers(port) {
			ports = append(ports, port)
		}
	}
	return ports
}

// isPublic reports whether a service of the stack already publishes a TCP port on all IP addresses. That can be another service
// than in the files, because the user may have renamed it.
func (p *planner) isPublic(port swarm.PortConfig) bool {
	for _, had := range p.had {
		hostIPs := api.HostIPsOf(had.Spec.Labels)
		isSame := func(has swarm.PortConfig) bool {
			return has.TargetPort == port.TargetPort && has.PublishedPort == port.PublishedPort && isTCP(has)
		}
		if slices.ContainsFunc(api.PortsOf(&had.Spec), isSame) && len(hostIPs.Of("tcp", uint16(port.PublishedPort))) == 0 {
			return true
		}
	}
	return false
}

func isTCP(port swarm.PortConfig) bool {
	return cmp.Or(port.Protocol, swarm.PortConfigProtocolTCP) == swarm.PortConfigProtocolTCP
}

func (p *planner) refuseDatabasePort(service string, port swarm.PortConfig) {
	line := fmt.Sprintf("%d:%d", cmp.Or(port.PublishedPort, port.TargetPort), port.TargetPort)
	remove := "remove the port if only other services use it"
	for _, o := range p.OverridePorts {
		if o.Service == service && o.Port.TargetPort == port.TargetPort {
			remove = fmt.Sprintf("leave out %s, which has this port, by naming the other file with --file", o.File)
		}
	}
	const text = "port %d (%s) would be open to everyone, on every IP address of the nodes: " +
		`write "127.0.0.1:%[3]s" for the nodes' own programs, or "0.0.0.0:%[3]s" to make it public, or %[4]s`
	p.refuseService(service, text, port.TargetPort, api.DatabaseOn(uint16(port.TargetPort)), line, remove)
}
