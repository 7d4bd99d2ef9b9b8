package daemon

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"os"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/metrics"
	"shoal/lb/router"
	"shoal/service/serviceapi"
	"shoal/task/docker"
)

// pathTargets is where the leader tells other nodes what Prometheus should scrape. The body
// is the address that Prometheus asks from.
const pathTargets = "/shoal/targets"

const (
	// targetsTime limits the request to the leader.
	targetsTime = 5 * time.Second
	// pingTime is how long an engine that is up may take to answer.
	pingTime = 1500 * time.Millisecond
	// routesTime is how long the router may take to answer.
	routesTime = time.Second
)

// monitored answers Prometheus, on the API's socket and over the network.
type monitored struct {
	node   *node
	engine *docker.Executor
	images *imagesSize
	router *router.Router
	addr   string // where metrics are served over the network; "" if they are not
}

// handler serves the paths that need no authentication.
func (p *monitored) handler(m http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", m)
	mux.Handle("GET "+pathTargets, http.HandlerFunc(p.serveTargets))
	return mux
}

// facts returns what this daemon knows, for one scrape.
func (p *monitored) facts(ctx context.Context) metrics.Facts {
	ping, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	f := metrics.Facts{EngineUp: p.engine.Ping(ping) == nil}
	if f.EngineUp {
		f.Images = p.images.get()
	}
	m := p.node.current()
	if m == nil {
		return f
	}
	f.Routes = routeFigures(ctx, m.state(), p.router)
	f.Paths = m.pathFigures(ctx)
	u := m.usage.Sample(ctx)
	f.Usage, f.Tasks, f.Session = &u, tasksOf(m.state(), m.usage.Reports()), new(m.session.up.Load())
	if m.manager == nil {
		return f
	}
	leading := m.manager.Usable(ctx) // asks a quorum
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

// routeFigures returns the figures of HTTP routes. The router is asked only if there are any.
func routeFigures(ctx context.Context, state *api.NodeState, r *router.Router) []metrics.Route {
	names := routedServices(state)
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, routesTime)
	defer cancel()
	stats, err := r.Stats(ctx)
	if err != nil {
		return nil // the router's problems are reported elsewhere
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

// routesOf names the services of routes. One that was just removed has no name any more.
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

// summary counts what only the leader knows.
func (m *manager) summary() *metrics.Cluster {
	v := m.store.View()
	c := &metrics.Cluster{Sessions: len(m.sessions.Connected()), Nodes: map[string]int{}}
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
func (p *monitored) serveTargets(w http.ResponseWriter, r *http.Request) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // none on the socket
	ctx, cancel := context.WithTimeout(r.Context(), targetsTime)
	defer cancel()
	groups, err := p.targets(ctx, from.Addr().Unmap())
	if err != nil {
		// Prometheus keeps its last list when it gets an error.
		http.Error(w, "what to scrape is unknown: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(groups) // fails only if the client disconnected
}

func (p *monitored) targets(ctx context.Context, from netip.Addr) ([]api.TargetGroup, error) {
	groups := []api.TargetGroup{}
	switch m := p.node.current(); {
	case m == nil:
	case m.peers == nil:
		return nil, errdefs.ErrUnavailable.WithMessage("this manager is locked")
	case m.manager != nil && m.manager.Usable(ctx):
		groups = serviceapi.Targets(m.manager.control, from)
	default:
		if err := m.peers.client.AskLeader(ctx, pathTargets, from, &groups); err != nil {
			return nil, err
		}
	}
	if own := p.loopback(); own != "" {
		groups = append(groups, api.TargetGroup{Targets: []string{own}, Labels: map[string]string{"job": "shoal", "instance": hostname()}})
	}
	return groups, nil
}

// loopback returns the metrics address if only programs on this host reach it: the managers
// do not know of it.
func (p *monitored) loopback() string {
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

// answerTargets answers another node's request at pathTargets.
func (m *manager) answerTargets(r *http.Request) (any, error) {
	var from netip.Addr
	if err := json.NewDecoder(r.Body).Decode(&from); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage("unreadable address: " + err.Error())
	}
	return serviceapi.Targets(m.control, from), nil
}
