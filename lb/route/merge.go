package route

import (
	"reflect"
	"slices"
)

// Server is a service whose tasks handle the requests of a route.
type Server struct {
	Service string // the service's ID
	Port    uint16 // the port of the service's tasks; 0 means the only port that their image exposes
}

// Servers returns the services whose tasks handle the route's requests.
func (r *Route) Servers() []Server {
	return append([]Server{{r.Service, r.Port}}, r.Also...)
}

// merge combines routes that several services of one stack define identically for the same Traefik service.
// As in Traefik, the tasks of all those services then handle the requests. The routes must be sorted.
func merge(routes []*Route) []*Route {
	merged := make([]*Route, 0, len(routes))
	for _, r := range routes {
		if i := sharing(merged, r); i >= 0 {
			all := *merged[i]
			all.Also = append(slices.Clip(all.Also), Server{r.Service, r.Port})
			merged[i] = &all
			continue
		}
		merged = append(merged, r)
	}
	return merged
}

// sharing returns the position of a route that can be merged with r because it is defined identically, or -1
// if there is none.
func sharing(sorted []*Route, r *Route) int {
	for i := len(sorted) - 1; i >= 0 && sorted[i].Priority == r.Priority && sorted[i].Rule == r.Rule; i-- {
		if sorted[i].shares(r) {
			return i
		}
	}
	return -1
}

func (r *Route) shares(o *Route) bool {
	if r.target == "" || r.target != o.target || r.Name != o.Name || r.Service == o.Service {
		return false
	}
	if home := r.by.home(); home != o.by.home() || home == "" && (r.by.Scope != nil || o.by.Scope != nil) {
		return false
	}
	same := *o
	same.Service, same.Port, same.Also = r.Service, r.Port, r.Also
	// Ignore the name of the sticky cookie, because by default it is derived from the service's name.
	if r.Sticky != nil && o.Sticky != nil {
		a, b := *r.Sticky, *o.Sticky
		a.Name, b.Name = "", ""
		if reflect.DeepEqual(a, b) {
			same.Sticky = r.Sticky
		}
	}
	return r.Same(&same)
}
