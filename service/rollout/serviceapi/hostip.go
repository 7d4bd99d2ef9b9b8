package serviceapi

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// validateHostIPs checks that the entries of a service's api.HostIPLabel refer to ports that the service
// publishes, and to IP addresses that ports can be published on.
func validateHostIPs(s *swarm.ServiceSpec) error {
	label := s.Labels[api.HostIPLabel]
	all, err := api.ParseHostIPs(label)
	// An entry for all addresses restricts nothing, so it must not keep a user from removing its port.
	all = slices.DeleteFunc(all, func(e api.HostIP) bool { return e.Addr.IsUnspecified() })
	if err != nil || len(all) == 0 {
		return nil // validateSettings reports parse errors.
	}
	if s.EndpointSpec == nil || len(s.EndpointSpec.Ports) == 0 {
		return control.Invalid("label %s=%s: the service publishes no port", api.HostIPLabel, label)
	}
	for _, e := range all {
		if e.Addr.IsLinkLocalUnicast() && e.Addr.Is6() {
			return control.Invalid("label %s: %s is a link-local address, whose clients cannot reach other networks: "+
				"use another IP address of the nodes", api.HostIPLabel, e)
		}
		if !concerns(e, s.EndpointSpec.Ports) {
			return control.Invalid("label %s: %s does not name a port that the service publishes: "+
				"remove the entry, or remove its port to apply it to all ports", api.HostIPLabel, e)
		}
	}
	return nil
}

// validateIPv6HostIPs rejects IPv6 host IPs if the ingress network, through which clients reach the tasks,
// has no IPv6.
func validateIPv6HostIPs(v *store.View, s *swarm.ServiceSpec) error {
	if n := v.Ingress(); n == nil || n.IPv6.IsValid() || !api.PublishesIngress(s) {
		return nil
	}
	for _, e := range api.HostIPsOf(s.Labels) {
		if e.Addr.Is6() && !e.Addr.IsUnspecified() {
			return control.Invalid("label %s: %s is an IPv6 address, and the ingress network has no IPv6: name an IPv4 address of the nodes", api.HostIPLabel, e)
		}
	}
	return nil
}

// concerns reports whether a host IP entry applies to any of the ports.
func concerns(e api.HostIP, ports []swarm.PortConfig) bool {
	return e.Port == 0 || slices.ContainsFunc(ports, func(p swarm.PortConfig) bool {
		return e.Names(string(p.Protocol), p.PublishedPort)
	})
}
