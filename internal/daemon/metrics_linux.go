package daemon

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
	"github.com/shoal-cluster/shoal/task/docker"
)

const (
	// targetsTime is the timeout for asking the leader for the Prometheus scrape targets.
	targetsTime = 5 * time.Second
	// pingTime is how long Docker Engine may take to answer a ping before the metrics report it as down.
	pingTime = 1500 * time.Millisecond
	// routesTime is the timeout for reading statistics from the built-in reverse proxy.
	routesTime = time.Second
)

// prometheusHandler serves Prometheus requests, both on the API socket and over the network.
type prometheusHandler struct {
	node   *node
	engine *docker.Engine
	images *imagesSize
	router ReverseProxy
	addr   string // where metrics are served over the network; "" if they are not
}

// handler serves the paths that need no authentication.
func (p *prometheusHandler) handler(m http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", m)
	mux.Handle("GET "+serviceapi.TargetsCall.Path, http.HandlerFunc(p.serveTargets))
	return mux
}

// facts collects this daemon's current values for one Prometheus scrape.
func (p *prometheusHandler) facts(ctx context.Context) metrics.Facts {
	ping, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	f := metrics.Facts{EngineUp: p.engine.Conn.Ping(ping) == nil}
	if f.EngineUp {
		f.Images = p.images.get()
	}
	m := p.node.current()
	if m == nil {
		return f
	}
	f.Routes = routeMetrics(ctx, m.state(), p.router)
	f.Paths = m.pathMetrics(ctx)
	u := m.usage.Sample(ctx)
	f.Usage, f.Tasks, f.Session = &u, tasksOf(m.state(), m.usage.Reports()), new(m.session.up.Load())
	if m.manager == nil {
		return f
	}
	f.JobFailures = m.manager.JobFailures()
	leading := m.manager.Usable(ctx) // This confirms the leadership with a quorum of managers.
	if s := m.manager.raft.Stats(); s.State != "" {
		f.Raft = &metrics.Raft{Leading: leading, Term: s.Term, LastIndex: s.LastIndex, Applied: s.AppliedIndex}
	}
	if leading {
		f.Cluster = m.manager.summary()
	}
	return f
}

// tasksOf returns the tasks of a node that should run.
func tasksOf(state *api.NodeState, reports map[string]api.TaskReport) map[string]metrics.Task {
	out := map[string]metrics.Task{}
	if state == nil {
		return out
	}
	for id, a := range state.Tasks {
		t := a.Task
		r := reports[id]
		if api.Terminal(r.Status.State) || t.DesiredState != swarm.TaskStateRunning || a.Revision == nil {
			continue
		}
		slot := api.SlotName("", t)[1:]
		out[id] = metrics.Task{
			Service: a.Revision.Spec.Name, Slot: slot, State: string(r.Status.State),
			Healthy: r.Status.State == swarm.TaskStateRunning && !r.Unhealthy, Restarts: t.RestartCount, Since: t.CreatedAt,
		}
	}
	return out
}

// routeMetrics returns the metrics of the HTTP routes. It only queries the built-in reverse proxy if there
// are routes.
func routeMetrics(ctx context.Context, state *api.NodeState, r ReverseProxy) []metrics.Route {
	names := routedServices(state)
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, routesTime)
	defer cancel()
	stats, err := r.Stats(ctx)
	if err != nil {
		return nil // Problems with the built-in reverse proxy are reported elsewhere.
	}
	return routesOf(stats, names)
}

// routedServices returns the names of services with HTTP routes, by ID.
func routedServices(state *api.NodeState) map[string]string {
	names := map[string]string{}
	if state != nil {
		for id, e := range state.Endpoints {
			if e.HTTP != nil {
				names[id] = e.ServiceName
			}
		}
	}
	return names
}

// routesOf converts route statistics to metrics that are labeled with service names. It skips a service that
// was just removed, because its name is no longer known.
func routesOf(stats []router.RouteStats, names map[string]string) (out []metrics.Route) {
	for _, s := range stats {
		name := names[s.Service]
		if name == "" {
			continue
		}
		r := metrics.Route{Service: name, Name: s.Route, Requests: s.Requests, Durations: map[float64]uint64{}, Seconds: s.Seconds, Open: s.Open, Retries: s.Retries}
		for i, n := range s.Durations {
			r.Count += n
			if i < len(router.DurationBounds) {
				r.Durations[router.DurationBounds[i].Seconds()] = r.Count
			}
		}
		out = append(out, r)
	}
	return out
}

// summary returns the cluster-wide counts of sessions, nodes and tasks, which only the leader knows.
func (m *manager) summary() *metrics.Cluster {
	v := m.store.View()
	c := &metrics.Cluster{Sessions: len(m.sessions.Connected()), Nodes: map[string]int{}, Volumes: volumeapi.In(v)}
	for t := range v.FullBackupTargets.All() {
		c.Backups = append(c.Backups, t)
	}
	for n := range v.Nodes.All() {
		c.Nodes[string(n.Status.State)]++
	}
	tasks := map[string]*metrics.Service{}
	for s := range v.Services.All() {
		tasks[s.ID] = &metrics.Service{Name: s.Spec.Name}
	}
	for t := range v.Tasks.All() {
		s := tasks[t.ServiceID]
		if s == nil || !t.Expected() || t.OneOff != nil {
			continue
		}
		s.Desired++
		if t.Status.State == swarm.TaskStateRunning {
			s.Running++
		}
	}
	for _, s := range tasks {
		c.Services = append(c.Services, *s)
	}
	return c
}

// serveTargets answers Prometheus's HTTP service discovery.
func (p *prometheusHandler) serveTargets(w http.ResponseWriter, r *http.Request) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // Requests on the Unix socket have no remote IP address.
	ctx, cancel := context.WithTimeout(r.Context(), targetsTime)
	defer cancel()
	groups, err := p.targets(ctx, from.Addr().Unmap())
	if err != nil {
		// Prometheus keeps its last list when it gets an error.
		http.Error(w, "cannot determine the scrape targets: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(groups) // fails only if the client disconnected
}

func (p *prometheusHandler) targets(ctx context.Context, from netip.Addr) ([]api.TargetGroup, error) {
	groups := []api.TargetGroup{}
	switch m := p.node.current(); {
	case m == nil:
	case m.peers == nil:
		return nil, errdefs.ErrUnavailable.WithMessage("this manager is locked")
	case m.manager != nil && m.manager.Usable(ctx):
		groups = serviceapi.Targets(m.manager.control, from)
	default:
		var err error
		if groups, err = serviceapi.TargetsCall.Ask(ctx, m.peers.client.ToLeader, from); err != nil {
			return nil, err
		}
	}
	if own := p.loopback(); own != "" {
		groups = append(groups, api.TargetGroup{Targets: []string{own}, Labels: map[string]string{"job": "shoal", "instance": hostname()}})
	}
	return groups, nil
}

// loopback returns the metrics address if it is a loopback address, and "" otherwise. The managers do not
// know about such an address, because only programs on this host can reach it.
func (p *prometheusHandler) loopback() string {
	host, _, _ := net.SplitHostPort(p.addr)
	if ip, err := netip.ParseAddr(host); host == "localhost" || err == nil && ip.IsLoopback() {
		return p.addr
	}
	return ""
}

func hostname() string {
	name, _ := os.Hostname()
	return name
}

// imagesEvery is the minimum interval between two measurements of the disk space used by images, and also the
// timeout of a measurement.
const imagesEvery = 10 * time.Minute

// imagesSize caches the disk space used by Docker Engine's images. It is measured in the background, because
// with many images the measurement takes longer than a Prometheus scrape may take.
type imagesSize struct {
	measure func(context.Context) (uint64, error)
	asked   notify.Chan

	mu   sync.Mutex
	size *uint64 // the last measurement that succeeded; nil if there was none
}

func newImagesSize(measure func(context.Context) (uint64, error)) *imagesSize {
	return &imagesSize{measure: measure, asked: notify.NewChan()}
}

// get returns the last measurement, and triggers a new measurement if one is due.
func (i *imagesSize) get() *uint64 {
	i.asked.Notify()
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.size
}

// run measures the size of the images whenever get has been called, at most once per interval, until ctx is canceled.
func (i *imagesSize) run(ctx context.Context) error {
	for {
		select {
		case <-i.asked:
		case <-ctx.Done():
			return nil
		}
		i.update(ctx)
		if !notify.Sleep(ctx, imagesEvery) {
			return nil
		}
	}
}

func (i *imagesSize) update(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, imagesEvery)
	defer cancel()
	size, err := i.measure(ctx)
	if err != nil {
		return // Old Docker Engine versions do not support this measurement. Other errors are retried at the next interval.
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.size = &size
}
