// Package metrics serves a daemon's figures in the formats of Prometheus.
//
// Tasks are named by service and slot: with their IDs as labels, every update would create
// series that stay in Prometheus's database. Each daemon has only what it knows itself, and
// only the leader has what concerns the whole cluster, so that sums over all daemons are
// right.
package metrics

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"shoal/internal/api"
)

// scrapeTimeout bounds how long the parts of a daemon may take to answer a scrape, which
// Prometheus ends after 10 s. What is missing by then is left out.
const scrapeTimeout = 5 * time.Second

// Facts is what a daemon knows when it is scraped.
type Facts struct {
	EngineUp bool
	Images   *uint64         // bytes of the engine's images; nil if unknown
	Usage    *api.NodeUsage  // nil outside a cluster
	Tasks    map[string]Task // by ID: names of the tasks in Usage, and of others of this node
	Routes   []Route         // HTTP routes of this node
	Paths    []Path          // through the WireGuard network, as far as they are in use
	Session  *bool           // whether the node has a session with the leader; nil outside a cluster
	Raft     *Raft           // nil on a worker
	Cluster  *Cluster        // nil unless this manager leads
}

// Path is how this node reaches another.
type Path struct {
	api.Path
	NodeID, Hostname string
}

// Task is what a node knows of one of its tasks.
type Task struct {
	Service, Slot string
	State         string
	Healthy       bool
	Restarts      uint64
	Since         time.Time // when it was created
}

// Route has the figures of an HTTP route since its router started.
type Route struct {
	Service, Name string
	// Requests counts answers by the first digit of their status; those to clients that left
	// before there was any are at 0.
	Requests  [6]uint64
	Durations map[float64]uint64 // requests that took at most so many seconds
	Count     uint64             // all requests in Durations, and longer ones
	Seconds   float64            // of these together
	Open      int64
	Retries   uint64
}

// Raft is the state of a manager's log.
type Raft struct {
	Leading                  bool
	Term, LastIndex, Applied uint64
}

// Cluster is what only the leader knows.
type Cluster struct {
	Sessions int
	Nodes    map[string]int // by state
	Services []Service
}

// Service is a service with the number of its tasks.
type Service struct {
	Name             string
	Desired, Running int
}

// Metrics collects the figures of a daemon.
type Metrics struct {
	// Commit is the time until a change of the cluster's state is on the disks of most
	// managers, Plan that of one round of the scheduler, and Apply that until a node's
	// networks, mesh and tasks have a change of the leader.
	Commit, Plan, Apply prometheus.Histogram
	// Sessions counts the sessions with the leader that began.
	Sessions prometheus.Counter
	// ImagesRemoved counts the images that were removed because the disk was too full.
	ImagesRemoved prometheus.Counter

	registry *prometheus.Registry
}

// New returns Metrics. facts is called for each scrape.
func New(version string, facts func(context.Context) Facts) *Metrics {
	histogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}})
	}
	m := &Metrics{
		Commit: histogram("shoal_raft_commit_seconds", "Time until a change that this manager proposed was committed and applied."),
		Plan:   histogram("shoal_scheduler_round_seconds", "Time that the leader took to plan the services with changes, and to place and store their tasks."),
		Apply:  histogram("shoal_session_apply_seconds", "Time until this node's networks and routing mesh had a change of the leader."),
		Sessions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "shoal_session_starts_total", Help: "Sessions with the leader that this node began.",
		}),
		ImagesRemoved: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "shoal_images_removed_total", Help: "Images that this node removed because its disk was too full.",
		}),
		registry: prometheus.NewRegistry(),
	}
	m.registry.MustRegister(
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		&collector{metrics: m, version: version, facts: facts},
	)
	return m
}

// ServeHTTP answers a scrape, in Prometheus's text format or as OpenMetrics.
func (m *Metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// One figure that cannot be sent must not cost the others.
	o := promhttp.HandlerOpts{EnableOpenMetrics: true, ErrorHandling: promhttp.ContinueOnError}
	promhttp.HandlerFor(m.registry, o).ServeHTTP(w, r)
}
