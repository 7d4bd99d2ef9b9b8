package routeapi

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// setAutoDomain gives a domain to a service that asks for one. The service keeps that domain when the cluster's domain
// changes, because its URL would otherwise move at some unrelated update.
func setAutoDomain(v *store.View, s *swarm.ServiceSpec) {
	if !api.AsksForDomain(s.Labels) {
		delete(s.Labels, api.AutoDomainLabel)
		return
	}
	if cluster := v.Cluster(); s.Labels[api.AutoDomainLabel] == "" && cluster != nil && cluster.Spec.Labels[api.DomainLabel] != "" {
		s.Labels[api.AutoDomainLabel] = subdomainOf(s.Name) + "." + cluster.Spec.Labels[api.DomainLabel]
	}
}

// subdomainOf turns a service's name into one part of a domain, so that one wildcard certificate can cover all services.
// Both have at most 63 characters.
func subdomainOf(service string) string {
	isSeparator := func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') }
	return strings.Join(strings.FieldsFunc(strings.ToLower(service), isSeparator), "-")
}
