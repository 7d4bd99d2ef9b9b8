package store

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// RegistryLimit returns the restrictions on a node's outbound connections to registries that were specified
// by a caller with limited permissions.
func (v *View) RegistryLimit(nodeID string, registries ...string) *api.OutboundLimit {
	limit := &api.OutboundLimit{}
	for _, registry := range registries {
		_, hasLogin := v.Registries.One(ByName, registry)
		_, isInUse := v.Services.One(ByRegistry, registry)
		if hasLogin || isInUse {
			limit.Registries = append(limit.Registries, registry)
		} else if _, port := api.SplitRegistry(registry); v.publishesOnLoopback(nodeID, port) {
			limit.Ports = append(limit.Ports, port)
		}
	}
	return limit
}

// unrestrictedRegistries returns the loopback registries of a service if a caller without outbound restrictions has chosen
// them. Other registries stay restricted, because their redirects and manifests can name any address.
func unrestrictedRegistries(s *api.Service) (registries []string) {
	if s.Requester.HasGuardedImages() {
		return nil
	}
	for _, image := range api.ImagesOf(&s.Spec) {
		if host := api.ImageHost(image); isOnLoopback(host) && !slices.Contains(registries, host) {
			registries = append(registries, host)
		}
	}
	return registries
}

func isOnLoopback(registry string) bool {
	host, _ := api.SplitRegistry(registry)
	addr, _ := netip.ParseAddr(host)
	return host == "localhost" || addr.IsLoopback()
}

// ImageLimit returns the restrictions on a node's outbound connections to the registries of a service spec's
// images; see RegistryLimit. It returns nil, meaning no restriction, unless guarded is true.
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

// publishesOnLoopback reports whether a TCP port on a node's loopback address belongs to a service. A port
// that is published in host mode counts only while a task of the service runs on that node. Otherwise any
// user could claim the port of another program.
func (v *View) publishesOnLoopback(nodeID string, port uint16) bool {
	key := PortKey("tcp", uint32(port))
	if s, ok := v.Services.One(ByPort, key); ok {
		return bindsLoopback(s.Spec.Labels, port)
	}
	isPort := func(p swarm.PortConfig) bool { return PortKey(string(p.Protocol), p.PublishedPort) == key }
	for s := range v.Services.By(ByHost, key) {
		// Iterate over the node's tasks rather than the service's tasks. This code runs for each task of a
		// caller with limited permissions, and a reverse proxy on port 443 has a task on every node.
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
