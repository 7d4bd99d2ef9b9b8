package endpoint

import (
	"net/http"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for networks and the built-in reverse proxy.
var (
	HTTPRoutes = declare[None, None, []api.HTTPRoute](Spec{
		Name:        "HTTPRoutes",
		Summary:     "lists the routes of the built-in reverse proxy",
		Method:      http.MethodGet,
		Path:        "/shoal/http/routes",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	HTTPRootCertificate = declare[None, None, Certificate](Spec{
		Name:        "HTTPRootCertificate",
		Summary:     "returns the root certificate that signs the certificates of private domains",
		Method:      http.MethodGet,
		Path:        "/shoal/http/ca",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	BeginHTTPMaintenance = declare[None, api.HTTPMaintenance, None](Spec{
		Name:       "BeginHTTPMaintenance",
		Summary:    "makes the built-in reverse proxy answer the requests of a stack or service with status 503",
		Method:     http.MethodPost,
		Path:       "/shoal/http/maintenance/{name}",
		Rights:     May(access.Update, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	EndHTTPMaintenance = declare[None, None, None](Spec{
		Name:       "EndHTTPMaintenance",
		Summary:    "lets the requests of a stack or service reach its tasks again",
		Method:     http.MethodDelete,
		Path:       "/shoal/http/maintenance/{name}",
		Rights:     May(access.Update, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	RotateNetworkKeys = declare[None, None, None](Spec{
		Name:    "RotateNetworkKeys",
		Summary: "makes all nodes replace their keys for encrypted networks, one node at a time",
		Method:  http.MethodPost,
		Path:    "/shoal/networks/rotate-keys",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  Leader,
	})
	Networks = declare[NetworkFilter, None, []network.Summary](Spec{
		Name:        "Networks",
		Summary:     "lists the networks of the cluster, without those of the local engine",
		Method:      http.MethodGet,
		Path:        "/shoal/networks",
		Rights:      May(access.Read, access.Networks),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	Network = declare[NetworkParams, None, NetworkWithStatus](Spec{
		Name:        "Network",
		Summary:     "returns a network of the cluster",
		Method:      http.MethodGet,
		Path:        "/shoal/networks/{id}",
		Rights:      May(access.Read, access.Networks),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CreateNetwork = declare[None, network.CreateRequest, network.CreateResponse](Spec{
		Name:    "CreateNetwork",
		Summary: "creates a network of the cluster",
		Method:  http.MethodPost,
		Path:    "/shoal/networks/create",
		Rights:  May(access.Create, access.Networks),
		RunsOn:  Leader,
		Status:  http.StatusCreated,
	})
	PruneNetworks = declare[NetworkFilter, None, network.PruneReport](Spec{
		Name:    "PruneNetworks",
		Summary: "removes the unused networks of the cluster",
		Method:  http.MethodPost,
		Path:    "/shoal/networks/prune",
		Rights:  May(access.Remove, access.Networks),
		RunsOn:  Leader,
	})
	EnableIPv6 = declare[None, None, None](Spec{
		Name:    "EnableIPv6",
		Summary: "enables IPv6 on a network for tasks and containers that start from now on",
		Method:  http.MethodPost,
		Path:    "/shoal/networks/{id}/enable-ipv6",
		Rights:  May(access.Update, access.Networks),
		RunsOn:  Leader,
	})
	DisableIPv6 = declare[None, None, None](Spec{
		Name:    "DisableIPv6",
		Summary: "disables IPv6 on a network for tasks and containers that start from now on",
		Method:  http.MethodPost,
		Path:    "/shoal/networks/{id}/disable-ipv6",
		Rights:  May(access.Update, access.Networks),
		RunsOn:  Leader,
	})
	SetDefaultIPv6 = declare[None, api.DefaultIPv6, api.DefaultIPv6](Spec{
		Name:    "SetDefaultIPv6",
		Summary: "sets whether new networks get IPv6",
		Method:  http.MethodPost,
		Path:    "/shoal/default-ipv6",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  Leader,
	})
	RemoveNetwork = declare[None, None, None](Spec{
		Name:    "RemoveNetwork",
		Summary: "removes a network of the cluster",
		Method:  http.MethodDelete,
		Path:    "/shoal/networks/{id}",
		Rights:  May(access.Remove, access.Networks),
		RunsOn:  Leader,
	})
)

// Certificate is a certificate in PEM format.
type Certificate struct {
	PEM string
}

// NetworkFilter selects networks.
type NetworkFilter struct {
	// Filters are the filters of "docker network ls" or "docker network prune".
	Filters filters.Args `query:"filters"`
}

// NetworkParams are the parameters of Network.
type NetworkParams struct {
	// Verbose is "true" to include the services and tasks on the network.
	Verbose string `query:"verbose"`
}

// NetworkWithStatus is a network as clients of Docker API 1.52 and later read it.
type NetworkWithStatus struct {
	network.Inspect
	Status *NetworkStatus `json:",omitempty"`
}

// NetworkStatus says how many IP addresses of a network are in use.
type NetworkStatus struct {
	IPAM struct {
		Subnets map[string]SubnetStatus `json:",omitempty"`
	}
}

// SubnetStatus counts the IP addresses of one subnet.
type SubnetStatus struct {
	// IPsInUse counts the addresses in the whole subnet that are used or reserved.
	IPsInUse uint64
	// DynamicIPsAvailable counts the free addresses in the range for containers.
	DynamicIPsAvailable uint64
}
