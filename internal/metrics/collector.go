package metrics

import (
	"context"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// collector converts the daemon's Facts to Prometheus metrics on each scrape.
type collector struct {
	metrics *Metrics
	version string
	facts   func(context.Context) Facts
}

// Describe implements prometheus.Collector. It sends no descriptions, so that the registry accepts metrics
// that exist only on some nodes. The registry still validates each scrape.
func (*collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	f := c.facts(ctx)
	s := sink{to, map[string]*prometheus.Desc{}}
	s.gauge("shoal_build_info", "The daemon's version.", 1, "version", c.version)
	s.gauge("shoal_engine_up", "Whether the Docker engine answers.", flag(f.EngineUp))
	if f.Images != nil {
		s.gauge("shoal_engine_images_bytes", "Disk space used by the Docker engine's images, measured at most once every ten minutes.", float64(*f.Images))
	}
	if f.Session != nil {
		s.gauge("shoal_session_up", "Whether this node has a session with the leader.", flag(*f.Session))
		c.metrics.Sessions.Collect(to)
		c.metrics.Apply.Collect(to)
		c.metrics.ImagesRemoved.Collect(to)
	}
	if f.Usage != nil {
		s.node(f.Usage)
		s.tasks(f)
	}
	for i := range f.Routes {
		s.route(&f.Routes[i])
	}
	for _, p := range f.Paths {
		s.path(p)
	}
	if f.Raft != nil {
		s.raft(f.Raft)
		c.metrics.Commit.Collect(to)
	}
	for job, n := range f.JobFailures {
		// The label is not called "job", because Prometheus uses that name for the scrape configuration.
		s.counter("shoal_leader_job_failures_total", "Times that a background job of the leader failed on this manager.", float64(n), "name", job)
	}
	if f.Cluster != nil {
		s.cluster(f.Cluster)
		c.metrics.Plan.Collect(to)
	}
}

func flag(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// sink sends metrics to Prometheus. Its methods take labels as alternating names and values.
type sink struct {
	to chan<- prometheus.Metric
	// descs caches the metric descriptions, because creating a description costs more than sending a metric.
	descs map[string]*prometheus.Desc
}

func (s sink) gauge(name, help string, value float64, labels ...string) {
	s.send(prometheus.GaugeValue, name, help, value, labels)
}

func (s sink) counter(name, help string, value float64, labels ...string) {
	s.send(prometheus.CounterValue, name, help, value, labels)
}

func (s sink) send(kind prometheus.ValueType, name, help string, value float64, labels []string) {
	d, values := s.describe(name, help, labels)
	s.to <- prometheus.MustNewConstMetric(d, kind, value, values...)
}

func (s sink) describe(name, help string, labels []string) (d *prometheus.Desc, values []string) {
	values = make([]string, 0, len(labels)/2)
	for pair := range slices.Chunk(labels, 2) {
		values = append(values, pair[1])
	}
	d = s.descs[name]
	if d == nil {
		var names []string
		for pair := range slices.Chunk(labels, 2) {
			names = append(names, pair[0])
		}
		d = prometheus.NewDesc(name, help, names, nil)
		s.descs[name] = d
	}
	return d, values
}

func (s sink) node(u *api.NodeUsage) {
	s.counter("shoal_node_cpu_seconds_total", "Time that the node's CPUs were busy, from /proc/stat.", u.CPUSeconds)
	s.gauge("shoal_node_cpus", "Number of CPUs of the node.", float64(u.CPUs))
	s.gauge("shoal_node_memory_used_bytes", "Memory in use on the node: the total memory minus the memory that is available to programs.", float64(u.Memory))
	s.gauge("shoal_node_memory_size_bytes", "Total memory of the node.", float64(u.MemorySize))
	s.counter("shoal_node_network_receive_bytes_total", "Bytes that the node's own interfaces received.", float64(u.Received))
	s.counter("shoal_node_network_transmit_bytes_total", "Bytes that the node's own interfaces sent.", float64(u.Sent))
	if u.DiskSize > 0 {
		s.gauge("shoal_engine_disk_used_bytes", "Used space of the file system that holds the Docker engine's data.", float64(u.Disk))
		s.gauge("shoal_engine_disk_size_bytes", "Size of the file system that holds the Docker engine's data.", float64(u.DiskSize))
	}
	for i := range u.Ports {
		s.port(&u.Ports[i])
	}
}

func (s sink) port(p *api.PortSample) {
	ports := api.PortRange{First: p.Port, Last: max(p.Port, p.LastPort)}
	labels := []string{"port", ports.String(), "protocol", p.Protocol, "service", p.Service}
	if !p.Untracked {
		s.gauge("shoal_port_connections", "Open connections through this node to a published port, from connection tracking.", float64(p.Connections), labels...)
	}
	t := p.Traffic
	if t == nil {
		return
	}
	s.counter("shoal_port_connections_opened_total", "Connections that clients opened through this node to a published port and "+
		"that were forwarded to a task.", float64(t.Opened), labels...)
	s.counter("shoal_port_connections_refused_total", "Connections through this node to a published port that were refused "+
		"because no task was available.", float64(t.Refused), labels...)
	s.counter("shoal_port_receive_bytes_total", "Bytes that clients sent through this node to a published port.", float64(t.Received), labels...)
	s.counter("shoal_port_transmit_bytes_total", "Bytes that clients received through this node from a published port.", float64(t.Sent), labels...)
}

func (s sink) route(r *Route) {
	labels := []string{"service", r.Service, "route", r.Name}
	for digit, n := range r.Requests {
		if digit < 2 && n == 0 {
			continue // Omit the series for 1xx responses and for requests without a response while they are zero, because both are rare.
		}
		status := strconv.Itoa(digit) + "xx"
		if digit == 0 {
			status = "none"
		}
		s.counter("shoal_http_requests_total", "Requests to an HTTP route that finished on this node, by status class. "+
			"The status is none if the client disconnected before a response.", float64(n), append(labels[:4:4], "status", status)...)
	}
	d, values := s.describe("shoal_http_request_seconds", "Time until the response to a request of an HTTP route was complete.", labels)
	s.to <- prometheus.MustNewConstHistogram(d, r.Count, r.Seconds, r.Durations, values...)
	s.gauge("shoal_http_requests_open", "Requests to an HTTP route that are in progress on this node, including open WebSockets.", float64(r.Open), labels...)
	s.counter(
		"shoal_http_retries_total",
		"Requests to an HTTP route that were retried, because the first task did not receive them.",
		float64(r.Retries),
		labels...)
}

func (s sink) path(p Path) {
	labels := []string{"peer", p.Hostname, "peer_id", p.NodeID} // The node ID is included because hostnames may not be unique.
	s.gauge(
		"shoal_path_info",
		"How this node reaches another node in the WireGuard network: direct, tcp, relay or none.",
		1,
		append(labels[:4:4], "kind", string(p.Kind))...)
	if p.RTT > 0 {
		s.gauge("shoal_path_round_trip_seconds", "Round-trip time to another node.", p.RTT.Seconds(), labels...)
		s.gauge("shoal_path_loss_ratio", "Fraction of the recent round trips to another node that were lost.", p.Loss, labels...)
	}
}

func (s sink) raft(r *Raft) {
	s.gauge("shoal_raft_leader", "Whether this manager is the leader.", flag(r.Leading))
	s.gauge("shoal_raft_term", "The current raft term, which increases with each election.", float64(r.Term))
	s.gauge("shoal_raft_last_index", "Index of the last entry in this manager's raft log.", float64(r.LastIndex))
	s.gauge("shoal_raft_applied_index", "Index of the last raft log entry that this manager has applied.", float64(r.Applied))
}

func (s sink) cluster(c *Cluster) {
	s.gauge("shoal_sessions", "Nodes that have a session with the leader.", float64(c.Sessions))
	for state, n := range c.Nodes {
		s.gauge("shoal_nodes", "Nodes of the cluster by state.", float64(n), "state", state)
	}
	targets := distinctTargets(c.Backups)
	for _, t := range targets {
		s.backupTarget(t.Status())
	}
	for _, v := range c.Volumes {
		s.volume(v, targets)
	}
	for _, v := range c.Services {
		s.gauge("shoal_service_tasks_desired", "Number of tasks of a service that should be running.", float64(v.Desired), "service", v.Name)
		s.gauge("shoal_service_tasks_running", "Number of tasks of a service that should be running and are running.", float64(v.Running), "service", v.Name)
	}
}
