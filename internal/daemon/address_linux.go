package daemon

import (
	"context"
	"net/netip"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/floating"
)

// addressFeatures returns the capability flag that tells the managers that this node can hold floating IPs
// outside its own subnets. The flag is returned only if the daemon runs with --address-command.
func addressFeatures(cfg Config) []api.Feature {
	if cfg.AddressCommand == "" {
		return nil
	}
	return []api.Feature{api.FeatureAddressCommand}
}

// withLostAddresses adds a "shoal doctor" finding for each of this node's IP addresses that the host no longer has.
func (n *node) withLostAddresses(all []doctor.Finding) []doctor.Finding {
	for _, lost := range n.LostAddresses() {
		all = doctor.LostAddress(lost).AddTo(all, hostname())
	}
	return all
}

// linkProbe returns which of the given IP addresses another machine on this host's local network already uses.
type linkProbe func(context.Context, []netip.Prefix) []api.TakenAddr

func newLinkProbe(cfg Config, log *zap.Logger) linkProbe {
	return func(ctx context.Context, all []netip.Prefix) []api.TakenAddr {
		return floating.Probe(ctx, floating.Config{Command: cfg.AddressCommand, Log: log.Named("address")}, all)
	}
}

// Taken implements control.LinkProber for a cluster that this node is about to create. This node is the only
// node that can probe at that point.
func (probe linkProbe) Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	answers := map[string][]api.TakenAddr{}
	for _, id := range nodeIDs {
		answers[id] = probe(ctx, all)
	}
	return answers
}
