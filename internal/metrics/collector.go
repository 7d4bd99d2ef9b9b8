package metrics

import (
	"context"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"shoal/internal/api"
)

// collector makes metrics of facts at each scrape.
type collector struct {
	metrics *Metrics
	version string
	facts   func(context.Context) Facts
}

// Describe implements prometheus.Collector. Without descriptions, the registry accepts
// metrics that exist only on some nodes, and still checks each scrape.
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
		s.gauge("shoal_engine_images_bytes", "Disk space of the engine's images, measured every ten minutes at most.", float64(*f.Images))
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

// sink takes metrics with their labels, as pairs of name and value.
type sink struct {
	to chan<- prometheus.Metric
	// descs has the descriptions so far: to make one costs more than to send a metric.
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
	s.counter("shoal_node_cpu_seconds_total", "Time that the node's processors were busy, from /proc/stat.", u.CPUSeconds)
	s.gauge("shoal_node_cpus", "Processors of the node.", float64(u.CPUs))
	s.gauge("shoal_node_memory_used_bytes", "Memory of the node that is not available to programs.", float64(u.Memory))
	s.gauge("shoal_node_memory_size_bytes", "Memory of the node.", float64(u.MemorySize))
	s.counter("shoal_node_network_receive_bytes_total", "Bytes that the node's own interfaces received.", float64(u.Received))
	s.counter("shoal_node_network_transmit_bytes_total", "Bytes that the node's own interfaces sent.", float64(u.Sent))
	if u.DiskSize > 0 {
		s.gauge("shoal_engine_disk_used_bytes", "Used space of the file system with the engine's data.", float64(u.Disk))
		s.gauge("shoal_engine_disk_size_bytes", "Size of the file system with the engine's data.", float64(u.DiskSize))
	}
	for i := range u.Ports {
		s.port(&u.Ports[i])
	}
}

func (s sink) port(p *api.PortSample) {
	labels := []string{"port", strconv.Itoa(int(p.Port)), "protocol", p.Protocol, "service", p.Service}
	if !p.Untracked {
		s.gauge("shoal_port_connections", "Open connections through this node to a published port, from connection tracking.", float64(p.Connections), labels...)
	}
	t := p.Traffic
	if t == nil {
		return
	}
	s.counter("shoal_port_connections_opened_total", "Connections that clients opened through this node to a published port, and that a task got.", float64(t.Opened), labels...)
	s.counter("shoal_port_connections_refused_total", "Connections through this node to a published port that no task could take.", float64(t.Refused), labels...)
	s.counter("shoal_port_receive_bytes_total", "Bytes that clients sent through this node to a published port.", float64(t.Received), labels...)
	s.counter("shoal_port_transmit_bytes_total", "Bytes that clients received through this node from a published port.", float64(t.Sent), labels...)
}

func (s sink) route(r *Route) {
	labels := []string{"service", r.Service, "route", r.Name}
	for digit, n := range r.Requests {
		if digit < 2 && n == 0 {
			continue // rare, unlike answers from 2xx on
		}
		status := strconv.Itoa(digit) + "xx"
		if digit == 0 {
			status = "none"
		}
		s.counter("shoal_http_requests_total", "Requests of an HTTP route that ended on this node, by the class of their status; none if the client left before.", float64(n), append(labels[:4:4], "status", status)...)
	}
	d, values := s.describe("shoal_http_request_seconds", "Time until a request of an HTTP route had its whole answer.", labels)
	s.to <- prometheus.MustNewConstHistogram(d, r.Count, r.Seconds, r.Durations, values...)
	s.gauge("shoal_http_requests_open", "Requests of an HTTP route that are being answered on this node, with open WebSockets.", float64(r.Open), labels...)
	s.counter("shoal_http_retries_total", "Requests of an HTTP route that were sent to a task again, because the first had not got them.", float64(r.Retries), labels...)
}

func (s sink) path(p Path) {
	labels := []string{"peer", p.Hostname, "peer_id", p.NodeID} // hostnames may repeat
	s.gauge("shoal_path_info", "How this node reaches another in the WireGuard network: direct, tcp, relay or none.", 1, append(labels[:4:4], "kind", string(p.Kind))...)
	if p.RTT > 0 {
		s.gauge("shoal_path_round_trip_seconds", "Round trip to another node.", p.RTT.Seconds(), labels...)
		s.gauge("shoal_path_loss_ratio", "Share of the last round trips to another node that were lost.", p.Loss, labels...)
	}
}

func (s sink) raft(r *Raft) {
	s.gauge("shoal_raft_leader", "Whether this manager is the leader.", flag(r.Leading))
	s.gauge("shoal_raft_term", "Raft's current term: it grows with each election.", float64(r.Term))
	s.gauge("shoal_raft_last_index", "Index of the last entry in this manager's log.", float64(r.LastIndex))
	s.gauge("shoal_raft_applied_index", "Index of the last entry that this manager has applied.", float64(r.Applied))
}

func (s sink) cluster(c *Cluster) {
	s.gauge("shoal_sessions", "Nodes that have a session with the leader.", float64(c.Sessions))
	for state, n := range c.Nodes {
		s.gauge("shoal_nodes", "Nodes of the cluster by state.", float64(n), "state", state)
	}
	for _, v := range c.Services {
		s.gauge("shoal_service_tasks_desired", "Tasks of a service that should run.", float64(v.Desired), "service", v.Name)
		s.gauge("shoal_service_tasks_running", "Tasks of a service that should run and do.", float64(v.Running), "service", v.Name)
	}
}
