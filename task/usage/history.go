package usage

import (
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// maxMeasurements is the number of measurements that a node keeps: enough for one hour, plus a few for the
	// time that has passed since the end of the requested hour.
	maxMeasurements = int(api.HistorySpan/api.HistoryStep) + 4
)

// History stores the resource usage of the tasks on this node during the last day. It keeps sums per
// service, so tasks that have exited still count, and a service needs the same amount of memory however often
// its tasks are replaced. A service needs no memory while it has no tasks and no requests on this node.
//
// Times come from a monotonic clock and are never exposed. Callers select measurements by their age.
type History struct {
	start time.Time

	mu       sync.Mutex
	measured []measurement // oldest first
	last     time.Duration // when the counters below were last read; 0 means never
	cpu      map[string]float64
	routes   map[routeKey]RouteCounts // nil if the route counters are unknown
	routesAt time.Duration

	// summaries holds the averages of the last day, oldest first. They cover the measurements up to summarizedTo.
	summaries    []measurement
	summarizedTo time.Duration
}

// NewHistory returns an empty History.
func NewHistory() *History { return &History{start: time.Now()} }

// measurement is the resource usage during one time interval.
type measurement struct {
	from, to time.Duration
	tasks    []serviceUsageSums
	requests []serviceRequestRates
}

// serviceUsageSums holds the summed resource usage of a service's tasks. A node keeps 240 of these values per service, so
// the fields are small.
type serviceUsageSums struct {
	service                         unique.Handle[string]
	cpu, memory, tasks, connections float32
}

// serviceRequestRates holds the HTTP metrics of a service: requests and errors per second, and latency.
type serviceRequestRates struct {
	service                   unique.Handle[string]
	requests, errors, latency float32
}

// load is the resource usage of one task.
type load struct {
	service, task string
	cpuSeconds    float64
	memory        uint64
	connections   uint64
}

// RouteCounts holds the cumulative counters of the requests that this node has answered for one HTTP route.
type RouteCounts struct {
	Service, Route   string // service ID and route name
	Requests, Errors uint64 // Errors counts responses with status 5xx
	// Durations is a histogram of request durations, in the same format as in router.RouteStats.
	Durations []uint64
}

type routeKey struct{ service, route string }

// add records a measurement from the tasks' resource usage and the counters of the HTTP routes. routes is nil
// if those counters are unknown.
func (h *History) add(now time.Duration, loads []load, routes []RouteCounts, bounds []time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := measurement{from: h.last, to: now}
	if now-m.from > 2*api.HistoryStep { // The machine was paused, or no measurements were taken for a while.
		m.from = now - api.HistoryStep
	}
	if elapsed := (now - h.last).Seconds(); h.last > 0 && elapsed > 0 {
		m.tasks = h.sumTasks(loads, elapsed)
	}
	if elapsed := (now - h.routesAt).Seconds(); h.routes != nil && routes != nil && elapsed > 0 {
		m.requests = h.sumRequests(routes, elapsed, bounds)
	}
	if h.last > 0 {
		h.summarizeBefore(m.from)
		if len(h.measured) == maxMeasurements {
			h.measured = slices.Delete(h.measured, 0, 1)
		}
		h.measured = append(h.measured, m)
	}
	h.last, h.cpu = now, make(map[string]float64, len(loads))
	for _, l := range loads {
		h.cpu[l.task] = l.cpuSeconds
	}
	if routes != nil {
		h.routesAt, h.routes = now, make(map[routeKey]RouteCounts, len(routes))
		for _, r := range routes {
			h.routes[routeKey{r.Service, r.Route}] = r
		}
	}
}

// interrupt resets the baseline of the history when the node does not know its tasks. Tasks that appear
// afterwards may have been running for a long time, so their cumulative counters say nothing about the time
// since the last measurement.
func (h *History) interrupt() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = 0
}

func (h *History) sumTasks(loads []load, elapsed float64) []serviceUsageSums {
	sums := map[string]*serviceUsageSums{}
	for _, l := range loads {
		s := sums[l.service]
		if s == nil {
			s = &serviceUsageSums{service: unique.Make(l.service)}
			sums[l.service] = s
		}
		// For a new container, all of its CPU time was used since the last measurement.
		s.cpu += float32(since(l.cpuSeconds, h.cpu[l.task]) / elapsed)
		s.memory += float32(l.memory)
		s.connections += float32(l.connections)
		s.tasks++
	}
	return values(sums)
}

func (h *History) sumRequests(routes []RouteCounts, elapsed float64, bounds []time.Duration) []serviceRequestRates {
	sums := map[string]*serviceRequestRates{}
	durations := map[string][]uint64{}
	for _, r := range routes {
		was := h.routes[routeKey{r.Service, r.Route}]
		if r.Requests == was.Requests {
			continue
		}
		s := sums[r.Service]
		if s == nil {
			s = &serviceRequestRates{service: unique.Make(r.Service)}
			sums[r.Service], durations[r.Service] = s, make([]uint64, len(r.Durations))
		}
		s.requests += float32(float64(since(r.Requests, was.Requests)) / elapsed)
		s.errors += float32(float64(since(r.Errors, was.Errors)) / elapsed)
		for i, n := range r.Durations {
			if i < len(was.Durations) {
				n = since(n, was.Durations[i])
			}
			durations[r.Service][i] += n
		}
	}
	for service, s := range sums {
		s.latency = float32(quantile(0.95, durations[service], bounds).Seconds())
	}
	return values(sums)
}

// since returns how much a cumulative counter has increased. A counter that has decreased is assumed to have
// restarted at zero.
func since[T float64 | uint64](now, before T) T {
	if now < before {
		return now
	}
	return now - before
}

func values[T any](sums map[string]*T) []T {
	out := make([]T, 0, len(sums))
	for _, s := range sums {
		out = append(out, *s)
	}
	return out
}

// quantile estimates a quantile of the request duration from a histogram. counts has one bucket for each
// upper bound in bounds, and a last bucket for the requests above the highest bound.
func quantile(share float64, counts []uint64, bounds []time.Duration) time.Duration {
	var all, below float64
	for _, n := range counts {
		all += float64(n)
	}
	var lower time.Duration
	for i, bound := range bounds[:min(len(bounds), len(counts))] {
		n := float64(counts[i])
		if n > 0 && below+n >= share*all {
			return lower + time.Duration(float64(bound-lower)*(share*all-below)/n)
		}
		below, lower = below+n, bound
	}
	return lower
}
