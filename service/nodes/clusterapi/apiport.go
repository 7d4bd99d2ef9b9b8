package clusterapi

import (
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// checkAPIPort returns an error if a new spec moves the API to a port that the cluster uses for something else.
func checkAPIPort(v *store.View, spec *swarm.Spec) error {
	port := (&api.Cluster{Spec: *spec}).APIPort()
	if port == 0 || port == v.Cluster().APIPort() {
		return nil
	}
	if user := portUser(v, port); user != "" {
		return control.Invalid("--api-port %d: the port is used by %s: choose another port", port, user)
	}
	return nil
}

func portUser(v *store.View, port uint16) string {
	if port == 80 || port == 443 {
		return "the built-in reverse proxy"
	}
	for n := range v.Nodes.All() {
		if strings.HasSuffix(n.Addr, ":"+strconv.Itoa(int(port))) {
			return "the connections between nodes"
		}
	}
	for s := range v.Services.All() {
		for _, p := range s.Endpoint.Ports {
			if p.PublishedPort == uint32(port) && p.Protocol == swarm.PortConfigProtocolTCP {
				return "service " + s.Spec.Name
			}
		}
	}
	return ""
}
