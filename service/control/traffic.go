package control

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TrafficReader asks nodes about the state and the recent responses of their reverse proxies.
type TrafficReader interface {
	// RouteTraffic returns the answers by node ID. Nodes that do not respond are left out.
	RouteTraffic(ctx context.Context, q api.RouteQuestion, nodeIDs []string) map[string][]api.RouteTraffic
	// ProxyStatuses returns the state of each node's reverse proxy. It is empty for a node that does not respond.
	ProxyStatuses(ctx context.Context, nodeIDs []string) map[string]api.ProxyStatus
}
