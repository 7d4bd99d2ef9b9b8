package routeapi

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// proxyStatus returns the state of a node's reverse proxy. It is empty if the node does not answer.
func proxyStatus(ctx context.Context, c *control.Control, in feature.Path) (api.ProxyStatus, error) {
	n, err := control.FindNode(c.View(), in.Ref)
	if err != nil {
		return api.ProxyStatus{}, err
	}
	return c.Traffic.ProxyStatuses(ctx, []string{n.ID})[n.ID], nil
}

// proxyStartTimeout limits the wait for reverse proxies, because some nodes cannot run one.
const proxyStartTimeout = 20 * time.Second

// AwaitProxies waits until the reverse proxy has started on every node that is up.
func AwaitProxies(ctx context.Context, c *control.Control) {
	ctx, cancel := context.WithTimeout(ctx, proxyStartTimeout)
	defer cancel()
	var waiting []string
	for n := range c.View().Nodes.All() {
		if n.Status.State == swarm.NodeStateReady {
			waiting = append(waiting, n.ID)
		}
	}
	for len(waiting) > 0 {
		statuses := c.Traffic.ProxyStatuses(ctx, waiting)
		waiting = slices.DeleteFunc(waiting, func(id string) bool { return statuses[id].Started })
		if len(waiting) > 0 && !notify.Sleep(ctx, 250*time.Millisecond) {
			return
		}
	}
}
