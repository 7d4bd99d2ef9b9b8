package router

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// pool is the set of backend tasks that serve the requests of a route.
type pool struct {
	route *route.Route // the route from the first routing table that used this pool
	now   atomic.Pointer[members]
	// lastPage is as in backend.
	lastPage *atomic.Int64
}

// members is an immutable snapshot of the tasks in a pool.
type members struct {
	group
	canary   *api.Canary // selects the requests that go to the canary tasks in fresh
	stable   group       // tasks of the service's current version
	fresh    group       // tasks of the canary
	sleeper  *lb.Sleeper
	portless bool          // some tasks exist, but their port is unknown
	ended    bool          // the route was removed or now uses another pool
	changed  chan struct{} // closed when a newer snapshot replaces this snapshot

	recovery api.Recovery
	// expectedUntil is the deadline until which the proxy holds requests that no task can serve. See
	// recoveryDeadline.
	expectedUntil time.Time
	privateSource bool // see lb.HTTPService

	maintenance *api.HTTPMaintenance
	pages       api.HTTPPages

	revision    uint64   // the service's current revision
	hasOutdated bool     // some tasks have another revision
	former      *backend // the last task of the previous version, which was removed; read it with formerTask
	isMixed     bool     // the tasks have several versions
}

// group is a set of tasks that requests are load-balanced across. Nearby tasks appear in both lists.
type group struct{ all, near []*backend }

func (g *group) add(b *backend, far bool) {
	g.all = append(g.all, b)
	if !far {
		g.near = append(g.near, b)
	}
}

func newPool(r *route.Route, lastPage *atomic.Int64) *pool {
	p := &pool{route: r, lastPage: lastPage}
	p.now.Store(&members{changed: make(chan struct{})})
	return p
}

// set replaces the pool's tasks with the tasks of a service and returns the backends that were removed. port
// is the port to use for all tasks. If port is 0, each task's own port is used.
func (p *pool) set(s lb.HTTPService, port uint16) (left []*backend) {
	was := p.now.Load()
	now := &members{sleeper: s.Sleeper, recovery: s.Recovery, privateSource: s.PrivateSource, changed: make(chan struct{})}
	now.expectedUntil = recoveryDeadline(was, s.Recovery, time.Now())
	old := make(map[string]*backend, len(was.all))
	for _, b := range was.all {
		old[b.task] = b
	}
	if s.Canary != nil {
		now.canary = s.Canary
	}
	now.maintenance = s.Maintenance
	if s.Pages != nil {
		now.pages = *s.Pages
	}
	for i, t := range slices.Concat(s.Backends, s.New) {
		var former uint16
		if s.FormerPort != nil {
			former = cmp.Or(*s.FormerPort, t.Port)
		}
		at := netip.AddrPortFrom(t.Addr, cmp.Or(port, t.Port, former))
		if at.Port() == 0 {
			now.portless = true
			continue
		}
		b := old[t.Task]
		isKnown := b != nil && b.at == at
		runs := version{revision: t.Revision, isCanary: i >= len(s.Backends)}
		if !isKnown || was.privateSource != now.privateSource || b.version != runs {
			isUnhealthy := isKnown && b.unhealthy.Load()
			b = newBackend(t.Task, at, p.route.Scheme)
			b.version, b.lastPage = runs, p.lastPage
			b.unhealthy.Store(isUnhealthy)
			b.formerPort.Store(uint32(former))
			if p.route.Health != nil {
				if was.recovery == api.RecoveryStarting {
					b.warmUp()
				}
				go b.watch(p.route)
			}
		} else {
			b.formerPort.Store(uint32(former))
			delete(old, t.Task)
		}
		now.add(b, t.Far)
		if i < len(s.Backends) {
			now.stable.add(b, t.Far)
		} else {
			now.fresh.add(b, t.Far)
		}
	}
	for _, b := range old {
		left = append(left, b)
	}
	now.setVersions(was, s.Revision, left)
	p.now.Store(now)
	close(was.changed)
	return left
}

// version returns the group of tasks, stable or canary, that a request goes to. If only one of the two
// versions has tasks, it returns all tasks.
func (m *members) version(r *http.Request) *group {
	if m.canary == nil || len(m.fresh.all) == 0 || len(m.stable.all) == 0 {
		return &m.group
	}
	if chosen(m.canary, r) {
		return &m.fresh
	}
	return &m.stable
}

func chosen(c *api.Canary, r *http.Request) bool {
	switch {
	case c.Header != "":
		v := r.Header.Values(c.Header)
		return len(v) > 0 && (c.Value == "" || slices.Contains(v, c.Value))
	case c.Cookie != "":
		_, err := r.Cookie(c.Cookie)
		return err == nil
	}
	return rand.IntN(100) < c.Share
}

// end marks the pool as closed, so that requests that still use this pool look up their route again. It
// returns the pool's backends.
func (p *pool) end() (left []*backend) {
	was := p.now.Load()
	p.now.Store(&members{ended: true, changed: make(chan struct{})})
	close(was.changed)
	return was.all
}

// sticky returns the task that a sticky-session cookie refers to, or nil if that task cannot serve the request.
func (g *group) sticky(cookie string, tried []*backend) *backend {
	if cookie == "" {
		return nil
	}
	i := slices.IndexFunc(g.all, func(b *backend) bool { return b.cookie == cookie })
	if i < 0 || slices.Contains(tried, g.all[i]) || g.all[i].unhealthy.Load() || !g.all[i].allowed() {
		return nil
	}
	return g.all[i]
}

// choose picks a task for a request, skipping tasks that were already tried. It prefers a nearby task if one
// is working. It returns nil if no task is available.
func (g *group) choose(tried []*backend) *backend {
	if len(g.all) == 1 && len(tried) == 0 && !g.all[0].unhealthy.Load() {
		return g.all[0] // Use the only task even if its circuit breaker is open, because there is no alternative.
	}
	if len(g.near) < len(g.all) {
		if b, _ := leastBusy(g.near, tried); b != nil {
			return b
		}
	}
	b, last := leastBusy(g.all, tried)
	if b == nil {
		b = last // Try a task whose circuit breaker is open: it may have recovered, and there is no alternative.
	}
	return b
}

// leastBusy picks two random tasks and returns the one with fewer open requests as best. It skips tasks that
// were already tried or whose circuit breaker is open. If no task qualifies, it returns a task with an open
// circuit breaker as last.
func leastBusy(of, tried []*backend) (best, last *backend) {
	if n := len(of); n > 1 && len(tried) == 0 {
		i, j := rand.IntN(n), rand.IntN(n-1)
		if j >= i {
			j++
		}
		a, b := of[i], of[j]
		if b.open.Load() < a.open.Load() {
			a = b
		}
		if !a.unhealthy.Load() && a.allowed() {
			return a, nil
		}
	}
	for _, i := range rand.Perm(len(of)) {
		b := of[i]
		switch {
		case b.unhealthy.Load() || slices.Contains(tried, b):
		case !b.allowed():
			last = b
		case best == nil || b.open.Load() < best.open.Load():
			best = b
		}
	}
	return best, last
}

// circuit is a circuit breaker that takes a task out of load balancing after repeated connection failures.
type circuit struct {
	failures atomic.Int32
	until    atomic.Int64 // when the breaker allows the next attempt, in Unix nanoseconds; 0 means that the task is in normal use
}

const (
	circuitFailures = 3
	circuitTime     = 5 * time.Second
)

// allowed reports whether the circuit breaker lets a request through to the task. When the pause of an open
// breaker has passed, one trial request is allowed.
func (c *circuit) allowed() bool {
	until := c.until.Load()
	if until == 0 {
		return true
	}
	now := time.Now()
	return now.UnixNano() >= until && c.until.CompareAndSwap(until, now.Add(circuitTime).UnixNano())
}

func (c *circuit) failed() {
	if c.failures.Add(1) >= circuitFailures {
		c.until.Store(time.Now().Add(circuitTime).UnixNano())
	}
}

func (c *circuit) worked() {
	if c.failures.Load() != 0 {
		c.failures.Store(0)
		c.until.Store(0)
	}
}

// retire stops new requests to backends that were removed from the routing table. When it returns, no request
// is still being sent to these backends, unless its connection is stuck.
func retire(left []*backend) {
	var all sync.WaitGroup
	for _, b := range left {
		if time.Now().Before(b.staysUntil) {
			all.Go(func() {
				b.awaitAssets()
				b.leave()
				b.waitUntilSent()
			})
			continue
		}
		b.leave()
		if b.sending.Load() > 0 {
			all.Go(b.waitUntilSent)
		}
	}
	all.Wait()
}
