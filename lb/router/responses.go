package router

import (
	"context"
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The proxy counts the responses of the last minute for each route and each task. The leader asks for these
// counts to find routes that answer mostly with errors, and needs no memory of earlier answers.

const (
	periodLength = 5 * time.Second
	periods      = 12
	// latestPeriods is the number of periods in api.Responses.Latest, including the current one.
	latestPeriods = 2
)

// outageErrors is the number of errors without a success between them that counts as an outage. A route that fails only a
// part of its requests rarely reaches it.
const outageErrors = 5

// responses counts the recent responses of a route or a task.
type responses struct {
	// ring has one set of counters for each period.
	ring [periods]struct {
		period                                     atomic.Int64
		requests, errors, unavailable, regressions atomic.Uint32
	}
	errorsInRow atomic.Uint32
	// lastError and outageEnd are in Unix nanoseconds. outageEnd is the first success after the last outage.
	lastError, outageEnd atomic.Int64
	// hasRelapsed is set if the last two outages ended within a minute. A success then proves no recovery.
	hasRelapsed atomic.Bool
}

func periodOf(at time.Time) int64 { return at.UnixNano() / int64(periodLength) }

// add counts a response. It takes no lock, so it may lose a response at the start of a period.
func (r *responses) add(at time.Time, status int, regression bool) {
	period := periodOf(at)
	c := &r.ring[uint64(period)%periods]
	if was := c.period.Load(); was != period && c.period.CompareAndSwap(was, period) {
		c.errors.Store(0)
		c.unavailable.Store(0)
		c.regressions.Store(0)
		c.requests.Store(0)
	}
	c.requests.Add(1)
	if status < http.StatusBadRequest && r.errorsInRow.Load() > 0 && r.errorsInRow.Swap(0) >= outageErrors {
		earlierEnd := time.Unix(0, r.outageEnd.Swap(at.UnixNano()))
		r.hasRelapsed.Store(at.Sub(earlierEnd) < periods*periodLength)
	}
	if status < http.StatusInternalServerError {
		return
	}
	r.errorsInRow.Add(1)
	r.lastError.Store(at.UnixNano())
	c.errors.Add(1)
	if status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout {
		c.unavailable.Add(1)
	}
	if regression {
		c.regressions.Add(1)
	}
}

// addTo writes the responses of the minute before now to sum, which must be empty.
func (r *responses) addTo(sum *api.Responses, now time.Time) {
	for i := range r.ring {
		c := &r.ring[i]
		add := func(to *api.ResponseCounts) {
			to.Requests += uint64(c.requests.Load())
			to.Errors += uint64(c.errors.Load())
			to.Unavailable += uint64(c.unavailable.Load())
			to.Regressions += uint64(c.regressions.Load())
		}
		age := periodOf(now) - c.period.Load()
		if age >= 0 && age < periods {
			add(&sum.Minute)
		}
		if age >= 0 && age < latestPeriods {
			add(&sum.Latest)
		}
	}
	if sum.Minute.Errors == 0 {
		return
	}
	lastError, outageEnd := r.lastError.Load(), r.outageEnd.Load()
	sum.SinceError = time.Duration(max(0, now.UnixNano()-lastError))
	if outageEnd > lastError && !r.hasRelapsed.Load() {
		sum.SinceOutage = time.Duration(max(0, now.UnixNano()-outageEnd))
	}
}

// servedURLs remembers hashes of some of the requests that the tasks of a route have answered successfully.
// An error for such a request is a regression, whereas any client can find a URL that has always failed.
type servedURLs struct {
	seed   maphash.Seed
	hashes [128]atomic.Uint64
}

// record notes the status of a request, and reports whether the request has succeeded before.
func (s *servedURLs) record(method, uri string, status int) bool {
	hash := maphash.String(s.seed, uri) + 3*maphash.String(s.seed, method)
	slot := &s.hashes[hash%uint64(len(s.hashes))]
	known := slot.Load() == hash
	if !known && status < http.StatusBadRequest {
		slot.Store(hash)
	}
	return known
}

// countResponse counts the response of a finished request for its route and its task.
func (x *exchange) countResponse(at time.Time) {
	switch {
	case x.status == 0: // The client has disconnected.
	case x.isInMaintenance:
	case x.backend != nil:
		regression := x.target.served.record(x.r.Method, x.uri, x.status)
		x.target.recent.add(at, x.status, regression)
		x.backend.recent.add(at, x.status, regression)
	case x.status >= http.StatusInternalServerError:
		// The proxy's own redirects and refusals are left out, because they say nothing about the tasks.
		x.target.recent.add(at, x.status, false)
	}
}

// traffic answers the leader's question about recent responses.
func (t *table) traffic(q api.RouteQuestion, now time.Time) []api.RouteTraffic {
	out := []api.RouteTraffic{}
	for _, r := range t.Routes() {
		to := t.targets[r]
		var sum api.Responses
		to.recent.addTo(&sum, now)
		for _, server := range r.Servers() {
			asked := slices.Contains(q.Services, server.Service)
			if sum.Minute.Requests == 0 || !asked && sum.Minute.Errors == 0 {
				continue
			}
			one := api.RouteTraffic{Service: server.Service, Route: r.Name, Responses: sum}
			if asked {
				one.Tasks = to.pool.responses(now)
			}
			out = append(out, one)
		}
	}
	return out
}

// responses returns the recent responses of the pool's tasks, by task ID.
func (p *pool) responses(now time.Time) map[string]api.Responses {
	out := map[string]api.Responses{}
	for _, b := range p.now.Load().all {
		var sum api.Responses
		if b.recent.addTo(&sum, now); sum.Minute.Requests > 0 {
			out[b.task] = sum
		}
	}
	return out
}

// Traffic returns the responses that the proxy process has counted in the last minute.
func (r *Router) Traffic(ctx context.Context, q api.RouteQuestion) ([]api.RouteTraffic, error) {
	r.mu.Lock()
	control := r.control
	r.mu.Unlock()
	if control == nil {
		return nil, nil
	}
	var out []api.RouteTraffic
	if err := control.call(ctx, "traffic", q, &out); err != nil {
		return nil, fmt.Errorf("read the response counters of the reverse proxy: %w", err)
	}
	return out, nil
}
