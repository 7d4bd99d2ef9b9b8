package serviceapi

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// scrape describes how Prometheus scrapes the metrics of a service's tasks.
type scrape struct {
	job, path string
	ports     []string // container ports; empty if the service is not scraped
	onHost    bool     // the tasks use the host network, so they listen on the IP addresses of their nodes
}

// scrapeOf returns how Prometheus scrapes a service, and warnings about its labels.
func scrapeOf(v *store.View, spec *swarm.ServiceSpec) (s scrape, problems []string) {
	asked, problems := api.ScrapeOf(spec)
	if asked.AskedBy == "" {
		return s, problems
	}
	s.job, s.path = asked.Job, asked.Path
	s.onHost = slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.ID == api.HostNetwork })
	ports := asked.Ports(spec)
	isPublished := slices.Contains(api.PublishedTCPTargets(spec), ports[0])
	switch {
	case hasAddresses(v, spec), isPublished, s.onHost && asked.Port != 0:
		for _, port := range ports {
			s.ports = append(s.ports, strconv.Itoa(int(port)))
		}
	case s.onHost:
		problems = append(problems, fmt.Sprintf("label %s: Prometheus does not scrape the service, as tasks on network host publish "+
			"no port: add the port of their metrics, such as %s=9100", asked.AskedBy, api.ScrapePortLabel))
	default:
		problems = append(problems, fmt.Sprintf("label %s: Prometheus does not scrape the service, as it cannot reach the tasks: "+
			"attach them to a network that Prometheus is on, or publish the port of their metrics", asked.AskedBy))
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
