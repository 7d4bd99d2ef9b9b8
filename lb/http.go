package lb

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

// HTTPService is a service whose labels define routes for the built-in reverse proxy, or define something
// that the routes of other services refer to.
type HTTPService struct {
	route.Service
	Backends []HTTPBackend // sorted by task ID
	Sleeper  *Sleeper      // set if the service scales to zero, so that requests wait while there are no backends
	// Recovery says whether requests should wait for a new backend when no backend is available.
	Recovery api.Recovery `json:",omitempty"`
	// PrivateSource is the cluster's setting for the reverse proxy's source address. Connections keep their address, so
	// the reverse proxy replaces them when the setting changes.
	PrivateSource bool `json:",omitempty"`
	// FormerPort is the port to use for tasks that refuse connections on the port of a route; see api.RouteChange.
	FormerPort *uint16 `json:",omitempty"`
	// Canary selects the requests that are sent to the tasks of the service's canary, which are listed in the
	// New field. Canary is nil if the service has no canary.
	Canary *api.Canary   `json:",omitempty"`
	New    []HTTPBackend `json:",omitempty"`
	// Revision, Maintenance and Pages are as in api.Endpoint.
	Revision    uint64               `json:",omitempty"`
	Maintenance *api.HTTPMaintenance `json:",omitempty"`
	Pages       *api.HTTPPages       `json:",omitempty"`
}

// HTTPBackend is a task that answers HTTP requests.
type HTTPBackend struct {
	Task string // the task's ID
	Addr netip.Addr
	// Port is the only TCP port that the image exposes. It is 0 if that is unknown, or if the image exposes
	// no TCP port or several.
	Port uint16
	// Far is set if other backends are preferred because they are in this node's zone, or replace this one. It then gets
	// only the requests that the preferred backends cannot serve, and clients that have its sticky cookie.
	Far bool `json:",omitempty"`
	// Revision is the number of the task's revision, or 0 if the leader does not report it.
	Revision uint64 `json:",omitempty"`
}

// WebPort is a service that publishes port 80 or 443.
type WebPort struct {
	Port    uint16
	Service string // the service's name; "" for a standalone container on this node
}

// httpService returns a service for the built-in reverse proxy, with its tasks and the tasks of its canary,
// if any. The tasks are addressed on the ingress network, through which every node can reach them.
func (n entry) httpService(e, canary *api.Endpoint, ingress string) HTTPService {
	fit := selectBackendFilter(listens, e, canary)
	s := HTTPService{
		Service:  route.Service{ID: e.ServiceID, Name: e.ServiceName, Labels: e.HTTP, Stack: e.Stack, Scope: e.Scope},
		Backends: n.httpBackends(e, ingress, fit), Sleeper: sleeper(e),
	}
	s.IsPreview = e.PreviewOf != ""
	s.Recovery, s.FormerPort = e.Recovery, e.FormerHTTPPort
	s.Revision, s.Maintenance, s.Pages = e.Revision, e.Maintenance, e.Pages
	if s.Recovery == api.RecoveryNone && len(s.Backends) == 0 && len(e.Backends) > 0 {
		// This node has stopped sending traffic to the tasks' nodes because they are unreachable. The
		// managers need a moment longer to declare those nodes down.
		s.Recovery = api.RecoveryNodeSilent
	}
	if canary != nil {
		s.Canary, s.New = canary.Canary, n.httpBackends(canary, ingress, fit)
	}
	return s
}

func (n entry) httpBackends(e *api.Endpoint, ingress string, fit test) (out []HTTPBackend) {
	isActive := n.withoutStandbys(e, ingress, fit)
	zone := n.zoneOn(e, ingress, isActive)
	for i := range e.Backends {
		b := &e.Backends[i]
		if a := n.addr(b, ingress); a.IsValid() && fit(b) {
			isFar := !isActive(b) || zone != "" && b.Zone != zone
			out = append(out, HTTPBackend{Task: b.TaskID, Addr: a, Port: b.Exposed, Far: isFar, Revision: b.Revision})
		}
	}
	slices.SortFunc(out, func(a, b HTTPBackend) int { return strings.Compare(a.Task, b.Task) })
	return out
}

func compareHTTP(a, b HTTPService) int { return strings.Compare(a.ID, b.ID) }

func compareWebPorts(a, b WebPort) int {
	return cmp.Or(cmp.Compare(a.Port, b.Port), strings.Compare(a.Service, b.Service))
}

func sameHTTP(a, b HTTPService) bool {
	return a.Service.Equal(&b.Service) && slices.Equal(a.Backends, b.Backends) && a.Sleeper.equal(b.Sleeper) && a.Recovery == b.Recovery &&
		slices.Equal(a.New, b.New) && sameValue(a.Canary, b.Canary) && sameValue(a.FormerPort, b.FormerPort) &&
		a.PrivateSource == b.PrivateSource && a.Revision == b.Revision &&
		reflect.DeepEqual(a.Maintenance, b.Maintenance) && reflect.DeepEqual(a.Pages, b.Pages)
}

func sameValue[T comparable](a, b *T) bool { return a == b || a != nil && b != nil && *a == *b }
