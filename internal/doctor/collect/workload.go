package collect

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// workload returns what the production checklist needs to know about the services.
func workload(v *store.View) doctor.Workload {
	w := doctor.Workload{Services: v.Services.Len(), PublicNodes: publicNodes(v)}
	bypasses := routeapi.Bypasses(v)
	if cl := v.Cluster(); cl != nil {
		w.DeclinesWireGuard = api.DeclinesWireGuard(cl.Spec.Labels)
	}
	for s := range v.Services.All() {
		w.HasPlainTraffic = w.HasPlainTraffic || hasPlainTraffic(v, s)
		bound := api.HostIPsOf(s.Spec.Labels)
		for _, p := range s.Endpoint.Ports {
			port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
			port.HostIPs = bound.Of(port.Protocol, port.Published)
			w.Ports = append(w.Ports, doctor.PublishedPort{Port: port, Service: s.Spec.Name, BypassedRoute: bypassedRoute(bypasses, s, p)})
		}
	}
	slices.SortStableFunc(w.Ports, func(a, b doctor.PublishedPort) int { return cmp.Compare(a.Service, b.Service) })
	for stack := range v.Services.Keys(store.ByStack) {
		if stack != "" && !v.Stack(stack).IsPreview() {
			w.Stacks = append(w.Stacks, stack)
		}
		if releases.IsProtected(v, stack) {
			w.Protected = append(w.Protected, stack)
		}
	}
	for p := range v.StackPreviews.All() {
		w.Previews = append(w.Previews, p.Stack)
	}
	return w
}

// bypassedRoute returns the rule of the route that a port of a service's endpoint bypasses, or "".
func bypassedRoute(bypasses []routeapi.Bypass, s *api.Service, p swarm.PortConfig) string {
	for _, b := range bypasses {
		isSameNumber := b.Port.PublishedPort == p.PublishedPort || b.Port.PublishedPort == 0 // The cluster has chosen the number.
		if b.Service == s.Spec.Name && b.Port.Protocol == p.Protocol && b.Port.TargetPort == p.TargetPort && isSameNumber {
			return b.Rule
		}
	}
	return ""
}

func publicNodes(v *store.View) (names []string) {
	for n := range v.Nodes.All() {
		addr, err := netip.ParseAddr(cmp.Or(n.DataPath, n.Status.Addr))
		if err == nil && api.Public(addr) && !n.Inside() && !n.HasLeft() {
			names = append(names, cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	slices.Sort(names)
	return names
}

func hasPlainTraffic(v *store.View, s *api.Service) bool {
	isPlain := func(id string) bool {
		network, ok := v.Networks.Get(id)
		return ok && !network.Encrypted()
	}
	// The virtual IPs include the ingress network, which is not in the spec.
	return slices.ContainsFunc(s.Endpoint.VirtualIPs, func(ip swarm.EndpointVirtualIP) bool { return isPlain(ip.NetworkID) }) ||
		slices.ContainsFunc(s.Spec.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool { return isPlain(n.Target) })
}
