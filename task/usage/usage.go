// Package usage measures the resource usage of this node and its tasks. It is the only source of this data:
// the exported metrics, "shoal top" and the autoscaler all read the same values.
//
// All values are read from kernel files, on request and every 15 seconds for the history of the last hour.
// The engine's stats API is not used, because it needs one stream and about one second per container.
//
//   - CPU time, memory, disk I/O bytes and processes come from the container's cgroup (v1 or v2), wherever
//     the engine's cgroup driver has put it. Memory is the working set as "docker stats" shows it, which
//     excludes the inactive page cache.
//   - Network bytes come from the interfaces in the container's network namespace, except loopback.
//   - Open connections come from the kernel's connection tracking. They include incoming connections from
//     clients and other tasks, and UDP clients until their entries expire. If connection tracking is not
//     accessible, and for tasks on the engine's own networks, all established TCP connections of the
//     container are counted, including outgoing connections. Tasks on the host's network have no connection
//     count.
//   - Connections and bytes through published ports come from the routing mesh.
//   - Accepted connections come from the TCP statistics of the container's network namespace. They include
//     the connections of a health check inside the container.
package usage

import (
	"context"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// sampleCacheTTL is how long a sample is cached, so that requests that arrive at about the same time share one sample.
const sampleCacheTTL = 500 * time.Millisecond

// Config configures a Sampler.
type Config struct {
	// Root is the directory that contains proc and sys. "" means "/".
	Root string
	// State returns the last node state received from the managers, or nil if none has arrived yet.
	State func() *api.NodeState
	// EngineDir returns the directory of the engine's data.
	EngineDir func(context.Context) (string, error)
	// Flows calls a function with each tracked connection.
	Flows func(func(netkit.Flow)) error
	// Traffic returns the routing mesh's traffic counters for each published port. Ports whose traffic the
	// mesh cannot count are omitted. Traffic may be nil.
	Traffic func() map[Port]api.PortTraffic
	// History stores the measurements that Record takes. If it is nil, a new History is created.
	History *History
	// Routes returns the request counters of this node's HTTP routes, or nil if they are unknown. The
	// function itself may be nil.
	Routes func(context.Context) []RouteCounts
	// RouteBounds are the upper bounds of the histogram buckets in RouteCounts.Durations.
	RouteBounds []time.Duration
}

// Port identifies a published port.
type Port struct {
	Protocol string
	Number   uint16
}

// Sampler measures the resource usage of this node and its tasks.
type Sampler struct {
	cfg Config

	reports   reports
	following following

	mu          sync.Mutex // held while sampling, so that concurrent callers wait for the same sample
	last        api.NodeUsage
	ports       bool              // whether the last sample includes the published ports
	places      map[string]*place // by container ID
	connections connections
	idle        idle
	engineDir   string // the engine's data directory; "" until the engine has reported it
}

// New returns a Sampler. It does not take any measurements yet.
func New(cfg Config) *Sampler {
	if cfg.Root == "" {
		cfg.Root = "/"
	}
	if cfg.History == nil {
		cfg.History = NewHistory()
	}
	return &Sampler{
		cfg: cfg, places: map[string]*place{}, idle: idle{},
		reports:   reports{byTask: map[string]api.TaskReport{}},
		following: following{changed: notify.NewChan()},
	}
}

// reports holds the last status report of each task, which identifies the task's container.
type reports struct {
	mu     sync.Mutex
	byTask map[string]api.TaskReport
	kept   int // number of reports that remained after the last prune
}

// minPruned is the minimum number of stored task reports at which the reports of removed tasks are pruned.
const minPruned = 100

// prune deletes the reports on tasks that the node does not have any more.
func (r *reports) prune(state *api.NodeState) {
	maps.DeleteFunc(r.byTask, func(id string, _ api.TaskReport) bool { return state.Tasks[id] == nil })
	r.kept = len(r.byTask)
}

// Report records task status reports, from which the Sampler learns each task's container. It prunes the
// reports of removed tasks whenever the number of reports has doubled. This way a node whose metrics are
// never requested does not remember every task that it has ever run, and most calls need no scan.
func (s *Sampler) Report(reports []api.TaskReport) {
	state := s.cfg.State()
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	for _, r := range reports {
		s.reports.byTask[r.TaskID] = r
	}
	if state != nil && len(s.reports.byTask) >= max(minPruned, 2*s.reports.kept) {
		s.reports.prune(state)
	}
}

// Reports returns the last status of each task on this node. It merges the node's own reports with the state
// from the managers, because neither is complete: the managers do not send back statuses that the node has
// reported, and the node does not report statuses that the managers already knew when the daemon started.
func (s *Sampler) Reports() map[string]api.TaskReport {
	state := s.cfg.State()
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	if state == nil {
		return maps.Clone(s.reports.byTask)
	}
	s.reports.prune(state)
	out := maps.Clone(s.reports.byTask)
	for id, a := range state.Tasks {
		if _, ok := out[id]; !ok {
			out[id] = api.TaskReport{TaskID: id, Status: a.Task.Status, Unhealthy: a.Task.Unhealthy}
		}
	}
	return out
}

// Sample returns the resource usage of the node and its tasks. Metrics that cannot be read are omitted.
func (s *Sampler) Sample(ctx context.Context) api.NodeUsage { return s.sample(ctx, true) }

// sample implements Sample, and skips the published ports if ports is false. With thousands of published
// ports, the kernel needs a few hundred milliseconds to read their counters.
func (s *Sampler) sample(ctx context.Context, ports bool) api.NodeUsage {
	s.mu.Lock()
	defer s.mu.Unlock()
	if age := time.Since(s.last.At); age >= 0 && age < sampleCacheTTL && (s.ports || !ports) {
		return s.last
	}
	s.findEngine(ctx)
	state := s.cfg.State()
	open := s.connections.count(s.cfg.Flows, hostAddrs, clients(state), time.Now())
	now := time.Now() // Rates are computed from this timestamp, so all slow steps run before it is taken.
	s.idle.update(state, open, now)
	u := s.host()
	u.At = now
	s.running(func(id string, p *place) bool {
		t, ok := p.read(u.MemorySize)
		if !ok {
			return false
		}
		t.TaskID, t.Connections = id, open.of(state, id, func() uint64 { return t.Connections })
		u.Tasks = append(u.Tasks, t)
		return true
	})
	if ports {
		var traffic map[Port]api.PortTraffic
		if s.cfg.Traffic != nil {
			traffic = s.cfg.Traffic()
		}
		u.Ports = published(state, open, traffic)
	}
	s.last, s.ports = u, ports
	return u
}

// running calls read for each task that has a container, passing the paths of the container's metrics. read
// returns false if the container has exited. The caller must hold the lock.
func (s *Sampler) running(read func(taskID string, p *place) bool) {
	places := map[string]*place{}
	for id, r := range s.Reports() {
		c := r.Status.ContainerStatus
		if c == nil || c.PID == 0 || api.Terminal(r.Status.State) {
			continue
		}
		p := s.places[c.ContainerID]
		if p == nil || p.pid != c.PID {
			if p = s.find(c.ContainerID, c.PID); p == nil {
				continue
			}
		}
		if read(id, p) {
			places[c.ContainerID] = p
		}
	}
	s.places = places
}

func (s *Sampler) path(parts ...string) string {
	return filepath.Join(append([]string{s.cfg.Root}, parts...)...)
}
