package world

import (
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// latestWindow is the period of api.Responses.Latest. In the real reverse proxy, it lasts from 5 to 10 seconds.
	latestWindow = 8 * time.Second
	// connectionTime is how long a client keeps its connection open. It is longer than the time between two samples.
	connectionTime = 5 * time.Second
)

// counters has what a host's reverse proxy and connection tracking remember about clients.
type counters struct {
	mu          sync.Mutex
	routes      []*routeCounters
	connections []connection // oldest first
}

type routeCounters struct {
	router.RouteStats
	recent    []response // the responses of the last minute, oldest first
	hasServed bool       // All clients request the same URL, so each error after a success is a regression.
}

type response struct {
	at         time.Time
	task       string // "" if no task has answered
	status     int
	regression bool
}

type connection struct {
	from, task netip.Addr
	opened     time.Time
}

func (c *counters) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.routes, c.connections = nil, nil
}

// add counts a response. All responses take no time.
func (c *counters) add(to *route.Route, task string, status int, canary bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.routes, func(r *routeCounters) bool { return r.Service == to.Service && r.Route == to.Name })
	if i < 0 {
		i = len(c.routes)
		c.routes = append(c.routes, &routeCounters{RouteStats: router.RouteStats{Service: to.Service, Route: to.Name}})
	}
	r := c.routes[i]
	r.Requests[status/100]++
	r.Durations[0]++
	if canary {
		var counts router.VersionStats // Earlier results of stats share the old value.
		if r.New != nil {
			counts = *r.New
		}
		counts.Requests[status/100]++
		counts.Durations[0]++
		r.New = &counts
	}
	r.recent = slices.DeleteFunc(r.recent, func(old response) bool { return time.Since(old.at) > time.Minute })
	r.recent = append(r.recent, response{at: time.Now(), task: task, status: status, regression: r.hasServed && task != ""})
	r.hasServed = r.hasServed || status == http.StatusOK
}

func (c *counters) stats() []router.RouteStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := []router.RouteStats{}
	for _, r := range c.routes {
		all = append(all, r.RouteStats)
	}
	return all
}

func (c *counters) traffic(q api.RouteQuestion) []api.RouteTraffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := []api.RouteTraffic{}
	for _, r := range c.routes {
		one := api.RouteTraffic{Service: r.Service, Route: r.Route, Tasks: map[string]api.Responses{}}
		asked := slices.Contains(q.Services, r.Service)
		for _, response := range r.recent {
			one.Responses = response.addTo(one.Responses)
			if asked && response.task != "" {
				one.Tasks[response.task] = response.addTo(one.Tasks[response.task])
			}
		}
		if one.Minute.Errors > 0 || asked && one.Minute.Requests > 0 {
			all = append(all, one)
		}
	}
	return all
}

func (r response) addTo(sum api.Responses) api.Responses {
	count := func(to *api.ResponseCounts, window time.Duration) {
		if time.Since(r.at) > window {
			return
		}
		to.Requests++
		if r.status < http.StatusInternalServerError {
			return
		}
		to.Errors++
		if r.status == http.StatusServiceUnavailable {
			to.Unavailable++
		}
		if r.regression {
			to.Regressions++
		}
	}
	count(&sum.Minute, time.Minute)
	count(&sum.Latest, latestWindow)
	return sum
}

// connected notes a new connection to a task on this host.
func (c *counters) connected(from, task netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connections = append(slices.DeleteFunc(c.connections, connection.isClosed), connection{from, task, time.Now()})
}

func (c connection) isClosed() bool { return time.Since(c.opened) > connectionTime }

// flows lists the open connections, as the kernel's connection tracking does.
func (c *counters) flows(do func(netkit.Flow)) {
	const established = 3
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, open := range c.connections {
		if !open.isClosed() {
			do(netkit.Flow{Proto: unix.IPPROTO_TCP, From: open.from, To: open.task, Answers: open.task, Asker: open.from, State: established})
		}
	}
}
