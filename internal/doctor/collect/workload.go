package collect

import (
	"cmp"
	"slices"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/internal/doctor"
)

// workload returns what the production checklist needs to know about the services.
func workload(v *store.View) doctor.Workload {
	w := doctor.Workload{Services: v.Services.Len()}
	for s := range v.Services.All() {
		bound := api.HostIPsOf(s.Spec.Labels)
		for _, p := range s.Endpoint.Ports {
			port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
			port.HostIPs = bound.Of(port.Protocol, port.Published)
			w.Ports = append(w.Ports, doctor.PublishedPort{Port: port, Service: s.Spec.Name})
		}
	}
	slices.SortStableFunc(w.Ports, func(a, b doctor.PublishedPort) int { return cmp.Compare(a.Service, b.Service) })
	for p := range v.StackPreviews.All() {
		w.Previews = append(w.Previews, p.Stack)
	}
	return w
}
