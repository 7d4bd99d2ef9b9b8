package daemon

import (
	"context"
	"net/netip"

	"go.uber.org/zap"

	"shoal/cluster/clusterapi"
	"shoal/internal/api"
	"shoal/network/floating"
)

// linkProbe returns those of some addresses that another machine on this host's link has.
type linkProbe func(context.Context, []netip.Prefix) []api.TakenAddr

func newLinkProbe(cfg Config, log *zap.Logger) linkProbe {
	return func(ctx context.Context, all []netip.Prefix) []api.TakenAddr {
		return floating.Probe(ctx, floating.Config{Command: cfg.AddressCommand, Log: log.Named("address")}, all)
	}
}

// Init creates a cluster. The API takes floating addresses among its labels: there are no managers yet who could
// have a node ask for them, so this one does.
func (n *node) Init(ctx context.Context, req api.InitRequest) (string, error) {
	all, _ := api.ParseFloatingAddresses(req.Spec.Labels[api.AddressesLabel]) // membership refuses invalid ones
	if len(all) > 0 && !req.ForceNewCluster {                                 // which is an update
		var prefixes []netip.Prefix
		for _, a := range all {
			prefixes = append(prefixes, a.Prefix)
		}
		if taken := n.probe(ctx, prefixes); len(taken) > 0 {
			return "", clusterapi.AddressTaken(hostname(), taken[0])
		}
	}
	return n.Node.Init(ctx, req)
}
