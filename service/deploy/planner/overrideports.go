package planner

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// askAboutOverridePorts adds a question for each service that would newly publish ports of an override file.
func (p *planner) askAboutOverridePorts() {
	for _, s := range p.stack.Services {
		var ports []string
		var file string
		for _, o := range p.OverridePorts {
			if o.Service != s.Spec.Name || !publishes(s.Spec, o.Port) || p.isOpen(s.Spec, o.Port) {
				continue
			}
			text := strconv.Itoa(int(o.Port.PublishedPort))
			if o.Port.PublishedPort == 0 {
				text = fmt.Sprintf("%d (under a number that the cluster chooses)", o.Port.TargetPort)
			}
			ports, file = append(ports, text), o.File
		}
		if len(ports) == 0 {
			continue
		}
		text := fmt.Sprintf("%s would open port %s of service %s to other machines, and was read only because of its name: "+
			"to deploy without that file, name the other file with --file. To open the port, move it to the other file, "+
			"or name both files with --file", file, strings.Join(ports, ", "), s.Spec.Name)
		p.result.addQuestions(api.Question{Kind: api.QuestionOverridePort, Subject: s.Spec.Name, Text: text})
	}
}

// isOpen reports whether a service already publishes a port on the same IP addresses, or has done so before "down".
func (p *planner) isOpen(spec swarm.ServiceSpec, port swarm.PortConfig) bool {
	had := p.result.lastSpec(spec.Name, p.had[spec.Name])
	addresses := func(s swarm.ServiceSpec) []netip.Addr {
		return api.HostIPsOf(s.Labels).Of(string(cmp.Or(port.Protocol, swarm.PortConfigProtocolTCP)), uint16(port.PublishedPort))
	}
	return publishes(had, port) && slices.Equal(addresses(had), addresses(spec))
}

func publishes(spec swarm.ServiceSpec, port swarm.PortConfig) bool {
	return spec.EndpointSpec != nil && slices.ContainsFunc(spec.EndpointSpec.Ports, func(has swarm.PortConfig) bool {
		return has.TargetPort == port.TargetPort && has.PublishedPort == port.PublishedPort
	})
}
