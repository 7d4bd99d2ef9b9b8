package certstore

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

// Domains returns the names of the certificates for the routes to some services.
func Domains(s *api.NodeState, includes func(*api.Endpoint) bool) map[string]route.Certificate {
	var services []route.Service
	for _, id := range slices.Sorted(maps.Keys(s.Endpoints)) {
		if e := s.Endpoints[id]; len(e.HTTP) > 0 {
			services = append(services, route.Service{ID: e.ServiceID, Name: e.ServiceName, Labels: e.HTTP, Stack: e.Stack, Scope: e.Scope})
		}
	}
	isIncluded := func(server route.Server) bool {
		e := s.Endpoints[server.Service]
		return e != nil && includes(e)
	}
	table, _ := route.Compile(services) // The managers report problems with the routes.
	all, out := table.Hosts(), map[string]route.Certificate{}
	for _, r := range table.Routes() {
		if !r.Secure || !slices.ContainsFunc(r.Servers(), isIncluded) {
			continue
		}
		if r.AnyHost() {
			out["*"] = all["*"]
		}
		for _, name := range r.Hosts() {
			out[name] = all[name]
		}
	}
	return out
}
