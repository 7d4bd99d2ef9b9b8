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

	"shoal/internal/api"
)

// nodeLocalOptions converts a node-local network of the cluster to what this engine
// creates. It copies the configuration network instead of referring to it: engines
// refuse labels together with a reference, and the label identifies the network.
func (e *Executor) nodeLocalOptions(ctx context.Context, c *client.Client, n *api.Network) (network.CreateOptions, error) {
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
		if len(from.IPAM.Config) == 0 && e.speaks(hiddenSubnets) {
			if from, err = addressed(ctx, c, n, from); err != nil {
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

// hiddenSubnets is the API version since which engines do not show the subnets of a configuration
// network.
const hiddenSubnets = "1.52"

// trialPrefix begins the names of networks that exist for a moment; see addressed.
const trialPrefix = "shoal-config-"

// addressed completes a configuration network by its subnets: it has the engine create a network from
// it, and reads them there.
func addressed(ctx context.Context, c *client.Client, n *api.Network, from network.Inspect) (network.Inspect, error) {
	name := trialPrefix + n.ID
	if err := c.NetworkRemove(ctx, name); err != nil && !errdefs.IsNotFound(err) { // of a daemon that was killed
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

// isTrial reports whether a network was left over by addressed.
func isTrial(h *network.Summary) bool {
	return h.ConfigFrom.Network != "" && strings.HasPrefix(h.Name, trialPrefix)
}

func missingConfig(n *api.Network, format string, args ...any) error {
	return &engineError{
		text: fmt.Sprintf(format, args...) + ": create it there with shoal network create --config-only",
		kind: errdefs.ErrNotFound,
	}
}

// nodeLocalAliases returns the names of a task on a node-local network, where the
// engine resolves them among the containers of this node. A task on a network of the
// cluster has none there: they would hide the service's other tasks.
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
