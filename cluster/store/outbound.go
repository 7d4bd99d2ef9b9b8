package store

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// RegistryLimit returns the limit for a node's connections to registries that a limited caller has named.
func (v *View) RegistryLimit(nodeID string, registries ...string) *api.OutboundLimit {
	limit := &api.OutboundLimit{}
	for _, registry := range registries {
		if _, ok := v.Registries.One(ByName, registry); ok {
			limit.Registries = append(limit.Registries, registry)
		} else if _, port := api.SplitRegistry(registry); v.publishesOnLoopback(nodeID, port) {
			limit.Ports = append(limit.Ports, port)
		}
	}
	return limit
}

// ImageLimit is RegistryLimit for the registries of a spec's images. It returns nil unless they are guarded.
func (v *View) ImageLimit(nodeID string, spec *swarm.ServiceSpec, guarded bool) *api.OutboundLimit {
	if !guarded {
		return nil
	}
	var registries []string
	for _, image := range api.ImagesOf(spec) {
		registries = append(registries, api.ImageHost(image))
	}
	return v.RegistryLimit(nodeID, registries...)
}

// publishesOnLoopback reports whether a TCP port on a node's loopback address belongs to a service. A port in host
// mode does only while a task runs on that node: otherwise, anybody could claim the port of another program.
func (v *View) publishesOnLoopback(nodeID string, port uint16) bool {
	key := PortKey("tcp", uint32(port))
	if s, ok := v.Services.One(ByPort, key); ok {
		return bindsLoopback(s.Spec.Labels, port)
	}
	isPort := func(p swarm.PortConfig) bool { return PortKey(string(p.Protocol), p.PublishedPort) == key }
	for s := range v.Services.By(ByHost, key) {
		// This runs for each task of a limited caller, and a reverse proxy on port 443 has a task on every node.
		for t := range v.Tasks.By(ByNode, nodeID) {
			if t.ServiceID != s.ID || t.Status.State != swarm.TaskStateRunning || !slices.ContainsFunc(t.Status.PortStatus.Ports, isPort) {
				continue
			}
			if r, ok := v.Revisions.Get(t.Revision); ok && bindsLoopback(r.Spec.Labels, port) {
				return true
			}
		}
	}
	return false
}

func bindsLoopback(labels map[string]string, port uint16) bool {
	only := api.HostIPsOf(labels).Of("tcp", port)
	return len(only) == 0 || slices.Contains(only, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
}
