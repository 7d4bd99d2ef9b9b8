package routeapi

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// setAutoDomain gives a domain to a service that asks for one. The service keeps that domain when the cluster's domain
// changes, because its URL would otherwise move at some unrelated update. An empty label asks for a new domain.
func setAutoDomain(v *store.View, s *swarm.ServiceSpec, old *api.Service) {
	if !api.AsksForDomain(s.Labels) {
		delete(s.Labels, api.AutoDomainLabel)
		return
	}
	if _, isSet := s.Labels[api.AutoDomainLabel]; !isSet && old != nil {
		s.Labels[api.AutoDomainLabel] = old.Spec.Labels[api.AutoDomainLabel]
	}
	if cluster := v.Cluster(); s.Labels[api.AutoDomainLabel] == "" && cluster != nil && cluster.Spec.Labels[api.DomainLabel] != "" {
		s.Labels[api.AutoDomainLabel] = subdomainOf(s.Name) + "." + cluster.Spec.Labels[api.DomainLabel]
	}
	if s.Labels[api.AutoDomainLabel] == "" {
		delete(s.Labels, api.AutoDomainLabel)
	}
}

// subdomainOf turns a service's name into one part of a domain, so that one wildcard certificate can cover all services.
// Both have at most 63 characters.
func subdomainOf(service string) string {
	isSeparator := func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') }
	return strings.Join(strings.FieldsFunc(strings.ToLower(service), isSeparator), "-")
}
