package daemon

import (
	"context"
	"net/netip"

	"go.uber.org/zap"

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

// Taken implements control.LinkProber for a cluster that this node is about to create: it is the only one to ask.
func (probe linkProbe) Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	answers := map[string][]api.TakenAddr{}
	for _, id := range nodeIDs {
		answers[id] = probe(ctx, all)
	}
	return answers
}
