package router

import (
	"sync/atomic"
	"time"
)

// RouteStats holds the request counters of a route since the proxy process started.
type RouteStats struct {
	Service, Route string // the ID of the service, and the name of its route in the reverse proxy
	// Requests counts responses by the first digit of their status code. Index 0 counts requests whose client
	// disconnected before a response was sent.
	Requests [6]uint64
	// Durations is a histogram of request durations. Each bucket's upper limit is the entry of DurationBounds
	// with the same index, and the last bucket counts all longer requests. The buckets are not cumulative.
	Durations [len(DurationBounds) + 1]uint64
	Seconds   float64 // total duration of all requests
	Open      int64   // requests currently in progress
	Retries   uint64  // requests that were retried because a task did not receive them
	// New counts the requests that the canary served. These requests are also included in the other counters.
	New *VersionStats `json:",omitempty"`
}

// VersionStats holds the request counters of a canary. The fields have the same meaning as in RouteStats.
type VersionStats struct {
	Requests  [6]uint64
	Durations [len(DurationBounds) + 1]uint64
}

// DurationBounds are the upper limits of the histogram buckets in RouteStats.Durations.
var DurationBounds = [...]time.Duration{
	5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond,
	250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// counters holds the live request counters of a route, which are updated atomically.
type counters struct {
	requests  [6]atomic.Uint64
	durations [len(DurationBounds) + 1]atomic.Uint64
	took      atomic.Int64
	open      atomic.Int64
	retries   atomic.Uint64
}

func (c *counters) add(status int, took time.Duration) {
	c.requests[min(max(status/100, 0), 5)].Add(1)
	i := 0
	for i < len(DurationBounds) && took > DurationBounds[i] {
		i++
	}
	c.durations[i].Add(1)
	c.took.Add(int64(took))
}

func (c *counters) any() bool {
	for i := range c.requests {
		if c.requests[i].Load() > 0 {
			return true
		}
	}
	return false
}

func (t *table) stats() []RouteStats {
	out := make([]RouteStats, 0, len(t.byKey))
	for _, r := range t.Routes() {
		to := t.targets[r]
		s := RouteStats{
			Service: to.key.service, Route: to.key.name, Seconds: time.Duration(to.count.took.Load()).Seconds(),
			Open: to.count.open.Load(), Retries: to.count.retries.Load(),
		}
		for i := range s.Requests {
			s.Requests[i] = to.count.requests[i].Load()
		}
		for i := range s.Durations {
			s.Durations[i] = to.count.durations[i].Load()
		}
		if fresh := to.fresh; fresh.any() {
			s.New = new(VersionStats)
			for i := range s.New.Requests {
				s.New.Requests[i] = fresh.requests[i].Load()
			}
			for i := range s.New.Durations {
				s.New.Durations[i] = fresh.durations[i].Load()
			}
		}
		out = append(out, s)
	}
	return out
}
