package serviceapi

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/control"
)

// validateNameservers rejects DNS servers that are not IP addresses. Containers cannot use such servers, and
// clients with API version 1.52 or later cannot parse a service list that contains such a service. Invalid
// servers that are already in old, the spec before the update, remain allowed, so that the service can
// still be updated.
func validateNameservers(s, old *swarm.ServiceSpec) error {
	for _, server := range nameservers(s) {
		if _, err := netip.ParseAddr(server); err != nil && (old == nil || !slices.Contains(nameservers(old), server)) {
			return control.Invalid("ContainerSpec: DNS server %q is not an IP address (--dns)", server)
		}
	}
	return nil
}

func nameservers(s *swarm.ServiceSpec) []string {
	if c := s.TaskTemplate.ContainerSpec; c != nil && c.DNSConfig != nil {
		return c.DNSConfig.Nameservers
	}
	return nil
}
