package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// askAboutOverridePorts adds a question for each service that would newly publish ports of an override file.
func (p *planner) askAboutOverridePorts() {
	if len(p.OverridePorts) == 0 {
		return
	}
	for _, s := range p.stack.Services {
		var added []swarm.PortConfig
		var file string
		isNew := p.newlyOpened(s.Spec)
		for _, o := range p.OverridePorts {
			if o.Service == s.Spec.Name && isNew(o.Port) {
				added, file = append(added, o.Port), o.File
			}
		}
		if len(added) == 0 {
			continue
		}
		var ports []string
		for _, r := range api.PortRuns(added, nil) {
			text := r.PublishedRange().String()
			if r.Published == 0 {
				text = fmt.Sprintf("%s (under a number that the cluster chooses)", r.TargetRange())
			}
			ports = append(ports, text)
		}
		text := fmt.Sprintf("%s would open port %s of service %s to other machines, and was read only because of its name: "+
			"to deploy without that file, name the other file with --file. To open the port, move it to the other file, "+
			"or name both files with --file", file, strings.Join(ports, ", "), s.Spec.Name)
		p.result.addQuestions(api.Question{Kind: api.QuestionOverridePort, Subject: s.Spec.Name, Text: text})
	}
}

// newlyOpened returns a function that reports whether a spec publishes a port that the service does not yet publish on the
// same IP addresses, and has not published before "down".
func (p *planner) newlyOpened(spec swarm.ServiceSpec) func(swarm.PortConfig) bool {
	had := p.result.lastSpec(spec.Name, p.had[spec.Name])
	hadPorts, hadIPs := portNumbers(&had), api.HostIPsOf(had.Labels)
	ports, ips := portNumbers(&spec), api.HostIPsOf(spec.Labels)
	return func(port swarm.PortConfig) bool {
		numbers := [2]uint32{port.PublishedPort, port.TargetPort}
		protocol, published := string(cmp.Or(port.Protocol, swarm.PortConfigProtocolTCP)), uint16(port.PublishedPort)
		wasOpen := hadPorts[numbers] && slices.Equal(hadIPs.Of(protocol, published), ips.Of(protocol, published))
		return ports[numbers] && !wasOpen
	}
}

// portNumbers returns the pairs of published and target ports of a spec.
func portNumbers(spec *swarm.ServiceSpec) map[[2]uint32]bool {
	numbers := map[[2]uint32]bool{}
	for _, p := range api.PortsOf(spec) {
		numbers[[2]uint32{p.PublishedPort, p.TargetPort}] = true
	}
	return numbers
}
