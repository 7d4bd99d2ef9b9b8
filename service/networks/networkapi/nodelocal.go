package networkapi

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Node-local networks have the scope swarm but use one of the container engine's drivers, such as macvlan.
// The cluster stores the configuration that each node's engine uses to create the network, and allocates no
// IP addresses.

// nodeLocalDrivers are the container engine's network drivers that services can use.
var nodeLocalDrivers = []string{"bridge", "macvlan", "ipvlan"}

func nodeLocalSpec(req network.CreateRequest) (swarm.NetworkSpec, error) {
	var none swarm.NetworkSpec
	from := req.ConfigFrom != nil && req.ConfigFrom.Network != ""
	ipv6 := req.EnableIPv6 != nil && *req.EnableIPv6
	switch {
	case !slices.Contains(nodeLocalDrivers, req.Driver):
		return none, control.Unsupported("cluster networks with driver %s are", req.Driver)
	case req.Ingress:
		return none, control.Invalid("the ingress network needs driver %s, not %s", api.OverlayDriver, req.Driver)
	case req.ConfigOnly:
		return none, control.Invalid("a configuration only network belongs to one node: create it there, without --scope %s", scopeSwarm)
	case req.EnableIPv4 != nil && !*req.EnableIPv4:
		return none, control.Invalid("IPv4 cannot be disabled in a Swarm scoped network: omit --ipv4=false")
	case from && (len(req.Options) > 0 || len(req.IPAM.Options) > 0 || len(req.IPAM.Config) > 0 || ipv6 || !control.OneOf(req.IPAM.Driver, "", defaultIPAM)):
		return none, control.Invalid(
			"user specified configurations are not supported if the network depends on a configuration network: give subnets and options when you create %s on each node",
			req.ConfigFrom.Network,
		)
	}
	if err := network.ValidateIPAM(req.IPAM, ipv6); err != nil {
		return none, control.Invalid("%v", err)
	}
	for _, c := range req.IPAM.Config {
		for _, name := range slices.Sorted(maps.Keys(c.AuxAddress)) {
			return none, control.Invalid("auxiliary address %s=%s: for networks with driver %s, set auxiliary addresses in a "+
				"configuration network on each node (--config-from)", name, c.AuxAddress[name], req.Driver)
		}
	}
	spec := commonSpec(req)
	spec.IPv6Enabled = ipv6
	if from {
		spec.ConfigFrom = &network.ConfigReference{Network: req.ConfigFrom.Network}
	}
	return spec, nil
}

// checkNodeLocal rejects a node-local network whose subnets overlap the subnets of another cluster network,
// because a node could not reach both networks.
func checkNodeLocal(v *store.View, spec *swarm.NetworkSpec) error {
	for _, c := range spec.IPAMOptions.Configs {
		p, err := netip.ParsePrefix(c.Subnet)
		if err != nil {
			continue // No subnet was given, so the engine chooses one.
		}
		for _, o := range orchestrator.TakenSubnets(v) {
			if o.Prefix.Overlaps(p) {
				return overlapping(p, o)
			}
		}
	}
	return nil
}

// nodeLocalResource converts a node-local network to the Docker Engine API type.
func nodeLocalResource(n *api.Network) network.Inspect {
	out := resourceOf(n)
	out.EnableIPv6 = n.Spec.IPv6Enabled
	if from := n.Spec.ConfigFrom; from != nil {
		out.ConfigFrom = *from
	}
	if o := n.Spec.IPAMOptions; o != nil {
		out.IPAM.Driver, out.IPAM.Options = o.Driver.Name, o.Driver.Options
		for _, c := range o.Configs {
			out.IPAM.Config = append(out.IPAM.Config, network.IPAMConfig{Subnet: c.Subnet, IPRange: c.Range, Gateway: c.Gateway})
		}
	}
	return out
}

// NodeLocalWarning returns a warning if every node would independently assign IP addresses from the same
// subnet on the same link. Otherwise it returns "".
func NodeLocalWarning(req network.CreateRequest) string {
	if !control.OneOf(req.Driver, "macvlan", "ipvlan") || req.IPAM == nil || len(req.IPAM.Config) == 0 || req.IPAM.Config[0].Subnet == "" {
		return ""
	}
	return "each node assigns addresses of " + req.IPAM.Config[0].Subnet + " independently, so two nodes may assign the same IP " +
		"address: on each node, create a network with --config-only and a separate --ip-range, and use --config-from"
}
