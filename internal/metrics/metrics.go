// Package metrics serves a daemon's metrics in the Prometheus formats.
//
// Tasks are labeled by service and slot. With task IDs as labels, every update would create new series that
// stay in Prometheus's database. Each daemon exports only its own data, and only the leader exports
// cluster-wide metrics, so that sums over all daemons are correct.
package metrics

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// scrapeTimeout limits how long the daemon's components may take to provide their metrics, because Prometheus
// aborts a scrape after 10 s. Metrics that are not ready in time are omitted.
const scrapeTimeout = 5 * time.Second

// Facts holds the daemon's state at the time of a Prometheus scrape.
type Facts struct {
	EngineUp bool
	Images   *uint64         // the size of the Docker engine's images in bytes; nil if unknown
	Usage    *api.NodeUsage  // nil if the node is not in a cluster
	Tasks    map[string]Task // this node's tasks by task ID, including all tasks in Usage
	Routes   []Route         // the routes of this node's built-in reverse proxy
	Paths    []Path          // the paths through the WireGuard network that are in use
	Session  *bool           // whether the node has a session with the leader; nil if the node is not in a cluster
	Raft     *Raft           // nil on a worker
	Cluster  *Cluster        // nil unless this manager is the leader
	// JobFailures counts the errors of the leader's jobs by name. It is empty unless this manager has been the leader.
	JobFailures map[string]uint64
}

// Path describes how this node reaches another node in the WireGuard network.
type Path struct {
	api.Path
	NodeID, Hostname string
}

// Task holds a node's information about one of its tasks.
type Task struct {
	Service, Slot string
	State         string
	Healthy       bool
	Restarts      uint64
	Since         time.Time // when the task was created
}

// Route holds the metrics of one route of the built-in reverse proxy since the proxy started.
type Route struct {
	Service, Name string
	// Requests counts responses by the first digit of their HTTP status. Index 0 counts requests whose client
	// disconnected before a response was sent.
	Requests  [6]uint64
	Durations map[float64]uint64 // histogram buckets: the number of requests that took at most the given number of seconds
	Count     uint64             // the total number of requests, including those slower than the largest bucket
	Seconds   float64            // the total duration of all counted requests
	Open      int64
	Retries   uint64
}

// Raft is the state of a manager's raft log.
type Raft struct {
	Leading                  bool
	Term, LastIndex, Applied uint64
}

// Cluster holds the cluster-wide metrics, which only the leader has.
type Cluster struct {
	Sessions int
	Nodes    map[string]int // the number of nodes in each state
	Services []Service
	Volumes  []api.VolumeStatus
	Backups  []*api.FullBackupTarget
}

// Service is a service with the number of its tasks.
type Service struct {
	Name             string
	Desired, Running int
}

// Metrics collects the Prometheus metrics of a daemon.
type Metrics struct {
	// Commit measures the time until a change of the cluster's state is on the disks of a majority of
	// managers. Plan measures one round of the scheduler. Apply measures the time until a node's networks,
	// routing mesh and tasks have applied a change from the leader.
	Commit, Plan, Apply prometheus.Histogram
	// Sessions counts how many sessions with the leader this node has started.
	Sessions prometheus.Counter
	// ImagesRemoved counts the images that were removed because the disk was too full.
	ImagesRemoved prometheus.Counter

	registry *prometheus.Registry
}

// New returns a Metrics. The facts function is called on each scrape.
func New(version string, facts func(context.Context) Facts) *Metrics {
	histogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(
			prometheus.HistogramOpts{Name: name, Help: help, Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}},
		)
	}
	m := &Metrics{
		Commit: histogram("shoal_raft_commit_seconds", "Time until a change that this manager proposed was committed and applied."),
		Plan: histogram("shoal_scheduler_round_seconds", "Time that the leader took to plan the changed services, and to "+
			"schedule and store their tasks."),
		Apply: histogram("shoal_session_apply_seconds", "Time until this node's networks and routing mesh had applied a change from the leader."),
		Sessions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "shoal_session_starts_total", Help: "Number of sessions with the leader that this node has started.",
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

// ServeHTTP serves a scrape in Prometheus's text format or as OpenMetrics.
func (m *Metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// An error in one metric must not prevent the other metrics from being sent.
	o := promhttp.HandlerOpts{EnableOpenMetrics: true, ErrorHandling: promhttp.ContinueOnError}
	promhttp.HandlerFor(m.registry, o).ServeHTTP(w, r)
}
