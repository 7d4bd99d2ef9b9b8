package docker

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/system"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Ranges returns the subnets of the engine's own networks, whether or not a container
// is on them, and its configured address pools.
func (nw *Networks) Ranges(ctx context.Context) ([]api.Range, error) {
	c, err := nw.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	have, err := c.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return nil, translateError(err)
	}
	var out []api.Range
	if pools := nw.conn.addressPools.Load(); pools != nil {
		out = append(out, *pools...)
	}
	return append(out, networkRanges(have, nw.driver)...), nil
}

// networkRanges returns the subnets of all Docker networks except those that use the given driver, which are
// cluster networks.
func networkRanges(have []network.Summary, driver string) (out []api.Range) {
	for _, n := range have {
		if n.Driver == driver {
			continue
		}
		for _, c := range n.IPAM.Config {
			if p, err := netip.ParsePrefix(c.Subnet); err == nil {
				out = append(out, api.Range{Prefix: p, Use: api.RangeContainers, Owner: "Docker network " + n.Name})
			}
		}
	}
	return out
}

// poolRanges returns the default address pools that are configured in Docker's daemon.json. The engine does
// not report its built-in pools, but clusters do not use those ranges as their first choice.
func poolRanges(info *system.Info) *[]api.Range {
	var out []api.Range
	for _, pool := range info.DefaultAddressPools {
		if p, err := netip.ParsePrefix(pool.Base); err == nil {
			out = append(out, api.Range{Prefix: p, Use: api.RangePool, Owner: fmt.Sprintf("Docker's default address pool %s", pool.Base)})
		}
	}
	return &out
}
