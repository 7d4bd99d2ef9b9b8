package api

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// These are the labels that existing stack files use to mark services for scraping by Prometheus.
const (
	scrapeJobLabel  = "prometheus-job"
	scrapeLabel     = "metrics.scrape"
	scrapePathLabel = "metrics.path"
	// ScrapePortLabel names the port inside the container that serves the metrics.
	ScrapePortLabel = "metrics.port"
)

// defaultScrapePort is the port that Prometheus's own service discovery assumes for tasks without a published port.
const defaultScrapePort = 80

// Scrape holds the labels with which a service asks Prometheus to scrape its tasks.
type Scrape struct {
	// AskedBy is the label that asks for scraping, with its value. It is empty if the service is not scraped.
	AskedBy   string
	Job, Path string
	Port      uint16 // Port is 0 if no label names the port.
}

// ScrapeOf reads the scrape labels of a service, or else those of its containers. An invalid label is only a warning,
// because other programs may use the same labels.
func ScrapeOf(spec *swarm.ServiceSpec) (s Scrape, warnings []string) {
	label := func(name string) string {
		if c := spec.TaskTemplate.ContainerSpec; c != nil {
			return cmp.Or(spec.Labels[name], c.Labels[name])
		}
		return spec.Labels[name]
	}
	s.Job, s.Path = label(scrapeJobLabel), label(scrapePathLabel)
	wanted := label(scrapeLabel)
	switch isOn, err := parse.Bool(wanted); {
	case wanted == "":
	case err != nil:
		warnings = append(warnings, fmt.Sprintf("label %s=%s is ignored: it must be true or false", scrapeLabel, wanted))
	case isOn:
		s.AskedBy = scrapeLabel + "=" + wanted
	default:
		return Scrape{}, nil
	}
	if port := label(ScrapePortLabel); port != "" {
		s.AskedBy = ScrapePortLabel + "=" + port
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil || number == 0 {
			return Scrape{}, append(warnings, fmt.Sprintf("label %s: Prometheus does not scrape the service, because the value is not a "+
				"port: it must be a number from 1 to 65535", s.AskedBy))
		}
		s.Port = uint16(number)
	}
	if s.Job != "" {
		s.AskedBy = cmp.Or(s.AskedBy, scrapeJobLabel+"="+s.Job)
	}
	return s, warnings
}

// Ports returns the ports that Prometheus scrapes at a task's own IP address. Without ScrapePortLabel, these are the
// published TCP ports, as in Prometheus's service discovery for Swarm.
func (s Scrape) Ports(spec *swarm.ServiceSpec) []uint16 {
	switch published := PublishedTCPTargets(spec); {
	case s.AskedBy == "":
		return nil
	case s.Port != 0:
		return []uint16{s.Port}
	case len(published) > 0:
		return published
	}
	return []uint16{defaultScrapePort}
}

// PublishedTCPTargets returns the TCP ports inside the containers that a service publishes.
func PublishedTCPTargets(spec *swarm.ServiceSpec) (ports []uint16) {
	for _, p := range PortsOf(spec) {
		if p.Protocol == swarm.PortConfigProtocolTCP {
			ports = append(ports, uint16(p.TargetPort))
		}
	}
	return sets.Unique(ports)
}

// IngressScrapePorts returns the ports of a service that other stacks may scrape over the ingress network. It leaves out
// the ports that the service's owner has restricted: those that are published only on specific IP addresses, and those that
// only a route with a login or a list of allowed addresses serves. exposed returns Task.Exposed of the service's tasks.
func IngressScrapePorts(spec *swarm.ServiceSpec, exposed func() []uint16) []uint16 {
	scrape, _ := ScrapeOf(spec)
	ports := scrape.Ports(spec)
	if len(ports) == 0 {
		return nil
	}
	var public, restricted []uint16
	hostIPs := HostIPsOf(spec.Labels)
	for _, p := range PortsOf(spec) {
		switch {
		case p.Protocol != swarm.PortConfigProtocolTCP:
		case len(hostIPs.Of(string(p.Protocol), uint16(p.PublishedPort))) > 0:
			restricted = append(restricted, uint16(p.TargetPort))
		default:
			public = append(public, uint16(p.TargetPort))
		}
	}
	if mayGuardRoutes(spec.Labels) {
		restricted = slices.Concat(restricted, HTTPPorts(spec.Labels), portsOfEntries(spec.Labels[HTTPLabel]), exposed())
	}
	return sets.Without(ports, sets.Without(restricted, public))
}

// portsOfEntries returns the ports in a value of HTTPLabel, such as "admin.example.com to port 9000".
func portsOfEntries(label string) (ports []uint16) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(label, ",", " ")) {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// mayGuardRoutes reports whether labels may restrict access to a service's routes. Every Traefik middleware counts,
// because another service can define what it does.
func mayGuardRoutes(labels map[string]string) bool {
	for label := range HTTPLabels(labels) {
		if slices.Contains(HTTPGuardLabels(), label) || strings.HasSuffix(strings.ToLower(label), ".middlewares") {
			return true
		}
	}
	return false
}
