package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// nodeLocalOptions returns the options for creating a node-local network in this node's engine. It copies the
// settings of the config-only network instead of using --config-from. The engine rejects labels together with
// --config-from, and shoal needs a label to identify the network.
func (nw *Networks) nodeLocalOptions(ctx context.Context, c *client.Client, n *api.Network) (network.CreateOptions, error) {
	opts := network.CreateOptions{Driver: n.Driver(), Internal: n.Spec.Internal, Attachable: n.Spec.Attachable}
	if n.Spec.ConfigFrom != nil {
		from, err := c.NetworkInspect(ctx, n.Spec.ConfigFrom.Network, network.InspectOptions{})
		switch {
		case errdefs.IsNotFound(err):
			return opts, missingConfig(n, "this node has no configuration network %s", n.Spec.ConfigFrom.Network)
		case err != nil:
			return opts, err
		case !from.ConfigOnly:
			return opts, missingConfig(n, "network %s of this node is not a configuration network", n.Spec.ConfigFrom.Network)
		}
		if len(from.IPAM.Config) == 0 && nw.conn.supportsAPIVersion(hiddenSubnets) {
			if from, err = inspectConfigSubnets(ctx, c, n, from); err != nil {
				return opts, err
			}
		}
		opts.Options, opts.IPAM, opts.Labels = from.Options, &from.IPAM, maps.Clone(from.Labels)
		opts.EnableIPv6 = &from.EnableIPv6
		return opts, nil
	}
	opts.Options = n.Spec.DriverConfiguration.Options
	opts.EnableIPv6 = &n.Spec.IPv6Enabled
	if o := n.Spec.IPAMOptions; o != nil {
		opts.IPAM = &network.IPAM{Driver: o.Driver.Name, Options: o.Driver.Options}
		for _, s := range o.Configs {
			opts.IPAM.Config = append(opts.IPAM.Config, network.IPAMConfig{Subnet: s.Subnet, IPRange: s.Range, Gateway: s.Gateway})
		}
	}
	return opts, nil
}

// hiddenSubnets is the first Docker API version in which the engine does not show the subnets of a
// config-only network.
const hiddenSubnets = "1.52"

// temporaryNetworkPrefix is the name prefix of the temporary networks that are created to read the subnets of a
// config-only network.
const temporaryNetworkPrefix = "shoal-config-"

// inspectConfigSubnets fills in the subnets of a config-only network, which newer engines hide. It creates a temporary
// network from the config-only network and reads the subnets from the temporary network.
func inspectConfigSubnets(ctx context.Context, c *client.Client, n *api.Network, from network.Inspect) (network.Inspect, error) {
	name := temporaryNetworkPrefix + n.ID
	// A daemon that was killed may have left the temporary network behind.
	if err := c.NetworkRemove(ctx, name); err != nil && !errdefs.IsNotFound(err) {
		return from, err
	}
	made, err := c.NetworkCreate(ctx, name, network.CreateOptions{Driver: n.Driver(), ConfigFrom: &network.ConfigReference{Network: from.Name}})
	if err != nil {
		return from, err
	}
	full, err := c.NetworkInspect(ctx, made.ID, network.InspectOptions{})
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if gone := c.NetworkRemove(ctx, made.ID); err == nil {
		err = gone
	}
	from.IPAM = full.IPAM
	return from, err
}

// isTemporaryNetwork reports whether a network is a leftover temporary network that was created to read the subnets of a
// config-only network.
func isTemporaryNetwork(h *network.Summary) bool {
	return h.ConfigFrom.Network != "" && strings.HasPrefix(h.Name, temporaryNetworkPrefix)
}

func missingConfig(n *api.Network, format string, args ...any) error {
	return &engineError{
		text: fmt.Sprintf(format, args...) + ": create it there with shoal network create --config-only",
		kind: errdefs.ErrNotFound,
	}
}

// nodeLocalAliases returns the DNS aliases of a task on a node-local network, where the engine resolves names
// among the containers of this node. A task that is also on a cluster network gets no such aliases, because
// they would hide the service's tasks on other nodes.
func nodeLocalAliases(a *api.Assignment, networkID string) []string {
	if len(a.Task.Networks) > 0 || a.Task.OneOff != nil {
		return nil
	}
	names := []string{a.Revision.Spec.Name}
	for _, n := range a.Revision.Spec.TaskTemplate.Networks {
		if n.Target != networkID {
			continue
		}
		for _, alias := range n.Aliases {
			if !slices.Contains(names, alias) {
				names = append(names, alias)
			}
		}
	}
	return names
}
