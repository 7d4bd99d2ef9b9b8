package router

import (
	"cmp"
	"hash/maphash"
	"maps"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// routes is the part of route.Table that the reverse proxy uses.
type routes interface {
	Find(r *http.Request, secure bool) *route.Route
	Redirects(r *http.Request) bool
	Routes() []*route.Route
	Hosts() map[string]route.Certificate
}

func compileRoutes() func([]route.Service) routes {
	c := route.NewCompiler()
	return func(services []route.Service) routes {
		t, _ := c.Compile(services) // The managers report problems with routes, so they are ignored here.
		return t
	}
}

// table is the routing table that the proxy uses to serve requests. The table is immutable, but the tasks in
// its pools change.
type table struct {
	routes
	targets map[*route.Route]*target
	byKey   map[targetKey]*target
	of      map[string][]*target // keyed by service ID
	// authServers holds the cluster services that act as forward authentication servers for other services.
	// The target is nil if the service does not exist.
	authServers map[authKey]*target
}

// authKey identifies a forward authentication middleware on one route. The route is part of the key because
// the same server name refers to a different service in another stack.
type authKey struct {
	of   *route.Route
	auth *route.ForwardAuth
}

// targetKey identifies a route across rebuilds of the routing table.
type targetKey struct {
	service, name string
	n             int // index among the routes with this name; all URLs in one shoal.http label share a route name
}

// target is a route together with the runtime state that is needed to serve its requests.
type target struct {
	*route.Route
	key     targetKey
	service string // the service name
	steps   []step
	pool    *pool
	count   *counters
	fresh   *counters // counts the requests that the canary served
	recent  *responses
	served  *servedURLs
	limits  map[string]*limiter // rate limiters by middleware name; they are reused when the routing table is rebuilt
}

// tables builds the routing table from the updates that the daemon sends.
type tables struct {
	compile  func([]route.Service) routes
	services map[string]lb.HTTPService
	subnets  atomic.Pointer[[]netip.Prefix] // the subnets of the cluster's networks
	now      atomic.Pointer[table]
	// lastPages has backend.lastPage by the ID of the service.
	lastPages map[string]*atomic.Int64
}

func newTables(compile func([]route.Service) routes) *tables {
	t := &tables{compile: compile, services: map[string]lb.HTTPService{}, lastPages: map[string]*atomic.Int64{}}
	t.now.Store(&table{routes: compile(nil)})
	return t
}

// update applies an update from the daemon to the routing table and returns the backends that were removed.
// It must not be called concurrently.
func (t *tables) update(u update) (left []*backend) {
	t.subnets.Store(&u.Subnets)
	rerouted := u.All || len(u.Gone) > 0
	if u.All {
		clear(t.services)
	}
	for _, id := range u.Gone {
		delete(t.services, id)
	}
	for _, s := range u.Set {
		was, ok := t.services[s.ID]
		rerouted = rerouted || !ok || !reflect.DeepEqual(was.Service, s.Service)
		t.services[s.ID] = s
	}
	if rerouted {
		return t.rebuild(u)
	}
	now := t.now.Load()
	for _, s := range u.Set {
		for _, to := range now.of[s.ID] {
			left = append(left, t.fill(to)...)
		}
	}
	return left
}

// fill updates a route's load balancing pool with the current tasks of the route's services. It returns the
// backends that were removed from the pool.
func (t *tables) fill(to *target) (left []*backend) {
	s := t.services[to.Service]
	if len(to.Also) == 0 {
		return to.pool.set(s, to.Port)
	}
	all := lb.HTTPService{Service: s.Service, PrivateSource: s.PrivateSource, Maintenance: s.Maintenance, Pages: s.Pages}
	for _, server := range to.Servers() {
		of := t.services[server.Service]
		at := func(tasks []lb.HTTPBackend) []lb.HTTPBackend {
			tasks = slices.Clone(tasks)
			for i := range tasks {
				tasks[i].Port = cmp.Or(server.Port, tasks[i].Port)
				tasks[i].Revision = 0 // The revisions of different services say nothing about each other.
			}
			return tasks
		}
		if all.Sleeper == nil {
			all.Sleeper = of.Sleeper
		}
		if slices.Index(byHoldTime, of.Recovery) > slices.Index(byHoldTime, all.Recovery) {
			all.Recovery = of.Recovery
		}
		if of.Canary != nil && all.Canary == nil { // The canary's percentage applies to all requests of the route.
			all.Canary, all.New = of.Canary, at(of.New)
		}
		all.Backends = append(all.Backends, at(of.Backends)...)
	}
	return to.pool.set(all, 0)
}

// mayAsk reports whether a route may use an external authentication server at the given IP address.
func (t *tables) mayAsk(r *route.Route, a *route.ForwardAuth, at netip.Addr) bool {
	subnets := t.subnets.Load()
	isTask := subnets != nil && slices.ContainsFunc(*subnets, func(s netip.Prefix) bool { return s.Contains(at.Unmap()) })
	return mayReach(at) && (!isTask || a.MayBeTask(r))
}

// rebuild compiles all routes into a new routing table. Routes that still exist keep their connections,
// counters and rate limiters.
func (t *tables) rebuild(u update) (left []*backend) {
	all, changed := make([]route.Service, 0, len(t.services)), map[string]bool{}
	for _, s := range t.services {
		all = append(all, s.Service)
	}
	for _, s := range u.Set {
		changed[s.ID] = true
	}
	was := t.now.Load()
	now := &table{routes: t.compile(all), targets: map[*route.Route]*target{}, byKey: map[targetKey]*target{}, of: map[string][]*target{}}
	named := map[targetKey]int{}
	for _, r := range now.Routes() {
		key := targetKey{service: r.Service, name: r.Name}
		n := named[key]
		named[key]++
		key.n = n
		to := was.targets[r]
		if to == nil {
			to = t.target(r, key, was)
		}
		if changed[r.Service] || was.targets[r] == nil { // A route with several services is always treated as new.
			left = append(left, t.fill(to)...)
		}
		now.targets[r], now.byKey[to.key] = to, to
		for _, s := range r.Servers() {
			now.of[s.Service] = append(now.of[s.Service], to)
		}
	}
	left = append(left, t.setAuthServers(now, was, all, changed)...)
	t.now.Store(now)
	maps.DeleteFunc(t.lastPages, func(service string, _ *atomic.Int64) bool { return len(now.of[service]) == 0 })
	for key, old := range was.byKey {
		if to := now.byKey[key]; to == nil || to.pool != old.pool {
			left = append(left, old.pool.end()...)
		}
	}
	return left
}

// setAuthServers adds targets for the forward authentication servers that the table's routes refer to.
func (t *tables) setAuthServers(now, was *table, all []route.Service, changed map[string]bool) (left []*backend) {
	now.authServers = map[authKey]*target{}
	var names *route.Names
	for _, r := range now.Routes() {
		for _, m := range r.Middleware {
			if m.ForwardAuth == nil {
				continue
			}
			if names == nil { // Build the name index lazily, because few nodes need it.
				n := route.NewNames(all)
				names = &n
			}
			server := names.Server(r, m.ForwardAuth)
			if server.Outside {
				continue
			}
			id := server.ID
			now.authServers[authKey{r, m.ForwardAuth}] = nil
			if id == "" {
				continue
			}
			to := authRoute(id, m.ForwardAuth.Address)
			key := targetKey{service: id, name: to.Name}
			if now.byKey[key] == nil {
				known := was.byKey[key]
				if known == nil {
					known = t.target(to, key, was)
				}
				if changed[id] || was.byKey[key] == nil {
					left = append(left, t.fill(known)...)
				}
				now.byKey[key], now.of[id] = known, append(now.of[id], known)
			}
			now.authServers[authKey{r, m.ForwardAuth}] = now.byKey[key]
		}
	}
	return left
}

// target creates the runtime state for a new or changed route. It reuses the pool, counters and rate limiters
// from the previous table where possible.
func (t *tables) target(r *route.Route, key targetKey, was *table) *target {
	to := &target{Route: r, key: key, service: t.services[r.Service].Name}
	old := was.byKey[to.key]
	if old == nil {
		old = &target{Route: &route.Route{}, count: new(counters), fresh: new(counters)}
		old.recent, old.served = new(responses), &servedURLs{seed: maphash.MakeSeed()}
	}
	to.count, to.fresh = old.count, old.fresh
	to.recent, to.served = old.recent, old.served
	to.pool = old.pool
	if to.pool == nil || !samePool(old.Route, r) {
		if t.lastPages[r.Service] == nil {
			t.lastPages[r.Service] = new(atomic.Int64)
		}
		to.pool = newPool(r, t.lastPages[r.Service])
	}
	to.limits = map[string]*limiter{}
	mayAsk := func(a *route.ForwardAuth, at netip.Addr) bool { return t.mayAsk(r, a, at) }
	to.steps = steps(r, mayAsk, func(name string, limit route.RateLimit) *limiter {
		l := old.limits[name]
		if l == nil || l.RateLimit != limit {
			l = newLimiter(limit)
		}
		to.limits[name] = l
		return l
	})
	if t.services[r.By()].IsPreview {
		to.steps = slices.Insert(to.steps, 0, noIndex)
	}
	return to
}

// samePool reports whether two versions of a route use the same port, scheme and health check, so that they
// can share a pool.
func samePool(a, b *route.Route) bool {
	return a.Port == b.Port && a.Scheme == b.Scheme && reflect.DeepEqual(a.Health, b.Health)
}
