package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for DNS providers. Changes require the admin role, because a provider can run a program on managers.
var (
	DNSProviders = declare[None, None, []api.DNSProvider](Spec{
		Name:        "DNSProviders",
		Summary:     "lists the DNS providers for certificates, without their credentials",
		Method:      http.MethodGet,
		Path:        "/shoal/http/dns-providers",
		Rights:      MayAll(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetDNSProvider = declare[None, api.DNSProviderRequest, None](Spec{
		Name:    "SetDNSProvider",
		Summary: "adds or replaces the DNS provider of a domain, if it accepts a test record",
		Method:  http.MethodPost,
		Path:    "/shoal/http/dns-providers",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RemoveDNSProvider = declare[None, None, None](Spec{
		Name:    "RemoveDNSProvider",
		Summary: "removes the DNS provider of a domain, and its credentials",
		Method:  http.MethodDelete,
		Path:    "/shoal/http/dns-providers/{name}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)
