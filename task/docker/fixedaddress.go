package docker

import (
	"maps"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// engineOptions returns the driver options of a task's network without those that are meant for shoal.
func engineOptions(n swarm.NetworkAttachmentConfig) map[string]string {
	if _, ok := n.DriverOpts[api.FixedAddressOption]; !ok {
		return n.DriverOpts
	}
	options := maps.Clone(n.DriverOpts)
	delete(options, api.FixedAddressOption)
	return options
}

// nodeLocalAddress returns the fixed address of a task on a node-local network, or zero if the engine chooses one. Such a
// network has no virtual IPs, so only one task of the service can have the address.
func nodeLocalAddress(a *api.Assignment, networkID string) netip.Prefix {
	spec := &a.Revision.Spec
	if a.Task.Slot != 1 || a.Task.RunsOnce() || spec.Labels[api.CanaryOfLabel] != "" {
		return netip.Prefix{}
	}
	for _, n := range spec.TaskTemplate.Networks {
		if addr := api.FixedAddress(n); n.Target == networkID && addr.IsValid() {
			return netip.PrefixFrom(addr, addr.BitLen())
		}
	}
	return netip.Prefix{}
}
