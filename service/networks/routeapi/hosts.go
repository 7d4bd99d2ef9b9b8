package routeapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// Hosts tracks which domains of the cluster's HTTP routes need certificates, and the settings of the
// certificate authority (CA) that issues them.
type Hosts struct {
	store  *store.Store
	wanted atomic.Pointer[map[string]acme.Wanted]
	// Changed receives a notification when the result of Wanted or Settings may have changed.
	Changed notify.Chan
	// Republish receives the same notifications as Changed, for the acme.Publisher.
	Republish notify.Chan
}

// NewHosts returns a Hosts, which has no domains until Run is called.
func NewHosts(s *store.Store) *Hosts {
	return &Hosts{store: s, Changed: notify.NewChan(), Republish: notify.NewChan()}
}

// Run watches the services for changes until ctx is canceled.
func (h *Hosts) Run(ctx context.Context) error {
	feed := h.store.Watch(api.KindService, api.KindNetwork, api.KindCluster, api.KindSecret)
	defer feed.Close()
	defer h.wanted.Store(nil) // The domains may be outdated when this manager leads again.
	services := newHTTPServices()
	for {
		v, dirty, all := feed.TakeView()
		if services.Follow(v, dirty, all) {
			wanted := services.Certificates(v)
			h.wanted.Store(&wanted)
			h.Changed.Notify()
			h.Republish.Notify()
		} else if slices.ContainsFunc(dirty, func(d store.Dirty) bool { return d.Kind != api.KindService }) {
			h.Changed.Notify() // The CA settings or a user-supplied certificate changed.
			h.Republish.Notify()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		}
	}
}

// Wanted returns the domains that need certificates, or nil until Run has read them.
func (h *Hosts) Wanted() map[string]acme.Wanted {
	if w := h.wanted.Load(); w != nil {
		return *w
	}
	return nil
}

// Settings returns the settings of the certificate authority.
func (h *Hosts) Settings() acme.Settings { return control.AcmeSettings(h.store.View()) }

// httpServices caches the parts of all services that affect HTTP routes. It reads only the services that
// changed, because services are scaled and updated all the time.
type httpServices struct {
	compiler *route.Compiler
	services map[string]route.Service // The services that have routing labels, by ID.
	forced   map[string]uint64        // The force-update counter of each service, by ID.
	owners   map[string]bool          // The IDs of the services that publish port 80 or 443.
}

func newHTTPServices() *httpServices {
	return &httpServices{route.NewCompiler(), map[string]route.Service{}, map[string]uint64{}, map[string]bool{}}
}

// Follow reads the services that changed, and reports whether the changes may affect the routes.
func (r *httpServices) Follow(v *store.View, dirty []store.Dirty, all bool) (changed bool) {
	if all {
		clear(r.services)
		clear(r.forced)
		clear(r.owners)
		for s := range v.Services.All() {
			r.read(s)
		}
		return true
	}
	for _, d := range dirty {
		if d.Kind != api.KindService {
			// The ingress network or the domain of the console may have changed.
			changed = changed || d.Kind == api.KindNetwork || d.Kind == api.KindCluster
			continue
		}
		was, had := r.services[d.ID]
		owned, forced := r.owners[d.ID], r.forced[d.ID]
		delete(r.services, d.ID)
		delete(r.forced, d.ID)
		delete(r.owners, d.ID)
		if s, ok := v.Services.Get(d.ID); ok {
			r.read(s)
		}
		is, has := r.services[d.ID]
		changed = changed || had != has || !was.Equal(&is) || owned != r.owners[d.ID] || forced != r.forced[d.ID]
	}
	return changed
}

func (r *httpServices) read(s *api.Service) {
	if one := control.RouteService(s); one.Labels != nil {
		r.services[s.ID], r.forced[s.ID] = one, s.Spec.TaskTemplate.ForceUpdate
	}
	if len(s.WebPorts()) > 0 {
		r.owners[s.ID] = true
	}
}

// Certificates returns the domains of all HTTPS routes. It returns none while a service, such as the user's
// own Traefik, publishes port 80 or 443: that service gets the ACME challenges, so it must obtain the
// certificates itself.
func (r *httpServices) Certificates(v *store.View) map[string]acme.Wanted {
	out := map[string]acme.Wanted{}
	if len(r.owners) > 0 {
		return out
	}
	if host := consoleOf(v); host != "" {
		out[host] = acme.Wanted{Request: api.ConsoleRoute}
	}
	if v.Ingress() == nil {
		return out
	}
	table, _ := r.compiler.Compile(slices.Collect(maps.Values(r.services)))
	requests, permanent := r.requests(table), r.hostsOutsidePreviews(v, table)
	for name, w := range table.Hosts() {
		if _, console := out[name]; console {
			continue
		}
		out[name] = acme.Wanted{Internal: w.Internal, Secret: w.Secret, Request: requests[name], Preview: !permanent[name]}
	}
	for _, r := range table.Routes() {
		if r.Secure && len(r.Hosts()) == 0 { // The route's rule does not list any domains.
			out["*"] = acme.Wanted{Internal: r.Certificate.Internal, Secret: r.Certificate.Secret}
		}
	}
	return out
}

// hostsOutsidePreviews returns the domains that a service routes that does not belong to a preview environment.
func (r *httpServices) hostsOutsidePreviews(v *store.View, table *route.Table) map[string]bool {
	hosts := map[string]bool{}
	for _, one := range table.Routes() {
		if v.Stack(r.services[one.Service].Stack).IsPreview() {
			continue
		}
		for _, name := range one.Hosts() {
			hosts[name] = true
		}
	}
	return hosts
}

// requests returns a value for each domain that changes when a user force-updates or recreates a service.
// After such a change, the certificate is requested again immediately, even during a long backoff.
func (r *httpServices) requests(table *route.Table) map[string]string {
	parts := map[string][]string{}
	for _, one := range table.Routes() {
		for _, name := range one.Hosts() {
			parts[name] = append(parts[name], fmt.Sprintf("%s/%d", one.Service, r.forced[one.Service]))
		}
	}
	out := map[string]string{}
	for name, of := range parts {
		slices.Sort(of)
		out[name] = strings.Join(slices.Compact(of), " ")
	}
	return out
}
