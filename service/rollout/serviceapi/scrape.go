package serviceapi

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/parse"
	"shoal/cluster/store"
	"shoal/service/rules/specs"
)

// These are the labels that existing stack files use to mark services for scraping by Prometheus. The default
// port is the port that Prometheus's own service discovery assumes for tasks without a published port.
const (
	jobLabel          = "prometheus-job"
	scrapeLabel       = "metrics.scrape"
	scrapePortLabel   = "metrics.port"
	scrapePathLabel   = "metrics.path"
	defaultScrapePort = "80"
)

// scrape describes how Prometheus scrapes the metrics of a service's tasks.
type scrape struct {
	job, path string
	ports     []string // container ports; empty if the service is not scraped
	onHost    bool     // the tasks use the host network, so they listen on the IP addresses of their nodes
}

// scrapeOf reads the Prometheus scrape settings from the labels of a service, falling back to its container
// labels, and returns warnings for invalid labels. Invalid labels are not errors, because other programs may
// use the same labels. Without metrics.port, the published TCP ports are scraped, as in Prometheus's Swarm
// service discovery.
func scrapeOf(v *store.View, spec *swarm.ServiceSpec) (s scrape, problems []string) {
	label := func(name string) string {
		value := spec.Labels[name]
		if c := spec.TaskTemplate.ContainerSpec; value == "" && c != nil {
			value = c.Labels[name]
		}
		return value
	}
	s.job, s.path = label(jobLabel), label(scrapePathLabel)
	port, wanted := label(scrapePortLabel), label(scrapeLabel)
	asked := ""
	switch on, err := parse.Bool(wanted); {
	case wanted == "":
	case err == nil && !on:
		return s, nil
	case on:
		asked = scrapeLabel + "=" + wanted
	default:
		problems = append(problems, fmt.Sprintf("label %s=%s is ignored: it must be true or false", scrapeLabel, wanted))
	}
	if port != "" {
		asked = scrapePortLabel + "=" + port
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return s, append(problems, fmt.Sprintf("label %s: Prometheus does not scrape the service, because the value is not a "+
				"port: it must be a number from 1 to 65535", asked))
		}
		port = strconv.FormatUint(n, 10)
	}
	if s.job != "" {
		asked = cmp.Or(asked, jobLabel+"="+s.job)
	}
	if asked == "" {
		return s, problems
	}
	addressed := hasAddresses(v, spec)
	s.onHost = slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.ID == api.HostNetwork })
	ports := publishedTCP(spec)
	switch {
	case port != "" && (addressed || s.onHost || slices.Contains(ports, port)):
		s.ports = []string{port}
	case port == "" && len(ports) > 0:
		s.ports = ports
	case port == "" && addressed:
		s.ports = []string{defaultScrapePort}
	case s.onHost:
		problems = append(
			problems,
			fmt.Sprintf(
				"label %s: Prometheus does not scrape the service, as tasks on network host publish no port: add the port of their metrics, such as %s=9100",
				asked,
				scrapePortLabel,
			),
		)
	default:
		problems = append(
			problems,
			fmt.Sprintf(
				"label %s: Prometheus does not scrape the service, as it cannot reach the tasks: attach them to a network that Prometheus is on, or publish the port of their metrics",
				asked,
			),
		)
	}
	return s, problems
}

// scrapeProblems returns warnings about invalid Prometheus scrape labels of a service.
func scrapeProblems(v *store.View, s *api.Service) []string {
	_, problems := scrapeOf(v, &s.Spec)
	return problems
}

// hasAddresses reports whether a service's tasks get IP addresses on a cluster network.
func hasAddresses(v *store.View, spec *swarm.ServiceSpec) bool {
	t := &spec.TaskTemplate
	return specs.InputsOf(spec).Ingress || len(t.Networks) > len(api.PredefinedOf(t))+len(api.NodeLocalNetworks(t, v.Networks.Get))
}

// publishedTCP returns the TCP ports inside the containers that a service publishes.
func publishedTCP(spec *swarm.ServiceSpec) (ports []string) {
	if spec.EndpointSpec == nil {
		return nil
	}
	for _, p := range spec.EndpointSpec.Ports {
		target := strconv.Itoa(int(p.TargetPort))
		if p.Protocol == swarm.PortConfigProtocolTCP && !slices.Contains(ports, target) {
			ports = append(ports, target)
		}
	}
	return ports
}
