package docker

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// The node checks whether each task accepts connections on the ports of its service's routes. The ports come
// from the node's state and not from container labels, because routes can change while a task runs. The
// check reads the task's sockets, and connects only to a port that it does not find there. So a program with
// a health check sees no unexpected connections, and runtimes with their own network stack work, too.

const (
	// routeProbeMax is the longest interval between two checks of a task that still has time to open its ports.
	routeProbeMax = time.Second
	// routeRecheck is the interval between two checks of a task whose ports are all open.
	routeRecheck = 30 * time.Second
)

// routeWatchers runs a routeWatcher for each running task with routes.
type routeWatchers struct {
	probes *probes // probes runs the watcher goroutines, notifies the worker, and has the node's state.
	dial   func(ctx context.Context, hosts []string, port uint16) portState

	mu sync.Mutex
	of map[string]*routeWatcher // The key is the task ID.
}

// routeWatcher checks the ports of one run of a task's container.
type routeWatcher struct {
	taskID  string
	pid     int
	exposed []uint16 // exposed lists the TCP ports that the container exposes.
	// only is the port of the routes that name none, or 0 if it is unknown.
	only   uint16
	cancel context.CancelFunc
	wake   notify.Chan

	mu sync.Mutex
	// since is the time from which the task's timeout counts. It is zero while a health check has not passed yet.
	since   time.Time
	healthy bool
	digest  string
	ports   []uint16
	found   *api.RouteProbe
	// missing lists the closed ports on which the task must listen before it is ready.
	missing []uint16
	// starting is set until the managers know that the task is running.
	starting bool
	// due is the time at which the closed ports become a failure.
	due time.Time
}

func newRouteWatchers(p *probes) *routeWatchers {
	return &routeWatchers{probes: p, dial: p.probePort, of: map[string]*routeWatcher{}}
}

// addFindings adds the state of the routes' ports to the status of a container that was just inspected. ready is the
// container's readiness condition. in is nil if the engine could not be asked.
func (r *routeWatchers) addFindings(ctx context.Context, c *task.Container, in *container.InspectResponse, ready condition) {
	w := r.watcherFor(c, in)
	if w == nil || c.Health == task.Unhealthy {
		return
	}
	_, byPorts := ready.(*listening)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case byPorts && c.Listening == nil:
		return // The port probe still waits, and a report now would only cost the managers a write.
	case !byPorts && c.Health == task.Starting:
		if w.found == nil {
			w.since = time.Time{}
		}
		return
	case w.since.IsZero():
		w.since = time.Now()
	}
	w.healthy = c.Health == task.Healthy
	r.look(ctx, w)
	w.wake.Notify()
	if w.found == nil {
		return
	}
	if slices.Contains(w.ports, api.ExposedPort) {
		c.Exposed = w.only // The container's labels do not ask for this port if the route is newer than the container.
	}
	found := *cmp.Or(c.Listening, &api.Listening{})
	found.Route = w.found
	c.Listening = &found
	switch {
	case len(w.missing) == 0:
	case !w.found.Overdue:
		c.Health = task.Starting
		if c.PortError != "" || w.starting { // The port probe names its own timeout, but that of the routes may be much shorter.
			c.PortError = notAccepted(w.missing) + " yet" + waitsUntil(w.due)
		}
	default:
		c.PortError = notAccepted(w.missing)
		if byPorts {
			c.Health = task.NoHealth // The task becomes RUNNING with this error, which fails its update.
		}
	}
}

// watcherFor returns the watcher of a running container, and starts it if necessary. It returns nil if the
// container is not running or has no routes.
func (r *routeWatchers) watcherFor(c *task.Container, in *container.InspectResponse) *routeWatcher {
	r.mu.Lock()
	defer r.mu.Unlock()
	running := c.Phase == task.Running && c.PID > 0 && in != nil && in.Config != nil
	if w := r.of[c.TaskID]; w != nil {
		if running && w.pid == c.PID {
			return w
		}
		w.cancel()
		delete(r.of, c.TaskID)
	}
	early := r.probes.sockets.nodeState() == nil
	if !running || !early && !r.hasRoutes(c.TaskID) {
		return nil
	}
	ctx, cancel := context.WithCancel(r.probes.ctx)
	w := &routeWatcher{taskID: c.TaskID, pid: c.PID, only: onlyExposed(in.Config), cancel: cancel, wake: notify.NewChan()}
	w.since, _ = time.Parse(time.RFC3339Nano, in.State.StartedAt) // Without a time, the timeout counts from the first check.
	for p := range in.Config.ExposedPorts {
		if p.Proto() == "tcp" {
			w.exposed = append(w.exposed, uint16(p.Int()))
		}
	}
	r.of[c.TaskID] = w
	r.probes.wait.Go(func() { r.watch(ctx, w, early) })
	return w
}

func (r *routeWatchers) hasRoutes(taskID string) bool {
	return routesOf(r.probes.sockets.nodeState(), taskID) != nil
}

// watch repeats the check until the task has no routes any more, and makes the worker inspect the task
// whenever the result changes. early is true if the task was inspected before the node's state was known.
func (r *routeWatchers) watch(ctx context.Context, w *routeWatcher, early bool) {
	defer r.forget(w)
	for r.probes.sockets.nodeState() == nil {
		if !notify.Sleep(ctx, routeProbeMax) {
			return
		}
	}
	if early && r.hasRoutes(w.taskID) {
		r.probes.announce(w.taskID)
	}
	for r.hasRoutes(w.taskID) {
		select {
		case <-ctx.Done():
			return
		case <-w.wake: // An inspection has just checked the task, so the next check may be due earlier.
			continue
		case <-time.After(alignedPause(w.pause())):
		}
		w.mu.Lock()
		was := w.found
		if was != nil {
			r.look(ctx, w)
		}
		changed := !w.found.Equal(was)
		w.mu.Unlock()
		if changed {
			r.probes.announce(w.taskID)
		}
	}
}

func (r *routeWatchers) forget(w *routeWatcher) {
	w.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of[w.taskID] == w {
		delete(r.of, w.taskID)
	}
}

func (w *routeWatcher) pause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.found == nil || len(w.found.Closed) == 0:
		return routeRecheck
	case w.found.Overdue:
		return probeMax
	}
	return min(max(time.Since(w.since)/20, probeMin), routeProbeMax)
}

// look checks the task's ports once. The caller must hold w.mu.
func (r *routeWatchers) look(ctx context.Context, w *routeWatcher) {
	state := r.probes.sockets.nodeState()
	e := routesOf(state, w.taskID)
	if e == nil || state.Tasks[w.taskID].Task.DesiredState != swarm.TaskStateRunning {
		return // A task that is being stopped may close its ports.
	}
	a := state.Tasks[w.taskID]
	// Without ports, a route may be waiting for the labels of another service.
	if digest := routeDigestOf(e); digest != w.digest || len(w.ports) == 0 {
		w.digest, w.ports = digest, routePorts(state, e)
	}
	now, was := r.probe(ctx, w, ingressAddr(state, a.Task), e.FormerHTTPPort), cmp.Or(w.found, &api.RouteProbe{})
	w.missing, w.starting = nil, a.Task.Status.State == swarm.TaskStateStarting
	for _, port := range a.Task.MustListen {
		// The port that the image exposes is listed twice if it is also published.
		if port = cmp.Or(port, w.only); slices.Contains(now.Closed, port) && !slices.Contains(w.missing, port) {
			w.missing = append(w.missing, port)
		}
	}
	sameRoutes := was.Digest == now.Digest
	if sameRoutes && was.Overdue && slices.Equal(was.Closed, now.Closed) {
		return // Keep the report. Programs that open and close other ports would otherwise cause endless writes.
	}
	if sameRoutes && slices.ContainsFunc(now.Closed, func(port uint16) bool { return slices.Contains(was.Open, port) }) {
		w.since = time.Now() // A program that reloads gets time to open its port again.
	}
	w.due = w.since.Add(w.start(now, a, e).timeout())
	now.Overdue = len(now.Closed) > 0 && !time.Now().Before(w.due)
	w.found = now
}

// start returns the facts that determine the task's timeout.
func (w *routeWatcher) start(found *api.RouteProbe, a *api.Assignment, e *api.Endpoint) routeStart {
	settings, _ := api.ReadSettings(a.Revision.Spec.Labels) // The managers have validated the labels.
	s := routeStart{found: found, exposed: w.exposed, healthy: w.healthy, expected: len(w.missing) > 0, startTimeout: settings.StartTimeout}
	if e.FormerHTTPPort != nil {
		s.former = cmp.Or(*e.FormerHTTPPort, w.only)
	}
	if u := a.Revision.Spec.UpdateConfig; u != nil {
		s.monitor = u.Monitor
	}
	return s
}

// maxOtherPorts limits the ports that a report lists besides those of the routes.
const maxOtherPorts = 8

// probe returns which ports of the routes are open at the address that the reverse proxy uses.
func (r *routeWatchers) probe(ctx context.Context, w *routeWatcher, addr netip.Addr, former *uint16) *api.RouteProbe {
	found := &api.RouteProbe{Digest: w.digest}
	if !addr.IsValid() || len(w.ports) == 0 {
		return found
	}
	sockets, _ := r.probes.sockets.listeners(w.pid, "tcp") // After an error, connections decide.
	listens := func(port uint16) bool {
		return slices.ContainsFunc(sockets, func(s netip.AddrPort) bool {
			return s.Port() == port && (s.Addr().Unmap().IsUnspecified() || s.Addr().Unmap() == addr)
		})
	}
	for _, port := range w.ports {
		port = cmp.Or(port, w.only)
		state := refuses
		if listens(port) {
			state = accepts
		} else if port != api.ExposedPort {
			state = r.dial(ctx, []string{addr.String()}, port)
		}
		switch state {
		case accepts:
			found.Open = append(found.Open, port)
		case refuses:
			found.Closed = append(found.Closed, port)
		}
	}
	if len(found.Closed) == 0 {
		return found
	}
	// The reverse proxy falls back to the former port, so the task still serves if that port is open.
	if former != nil && listens(cmp.Or(*former, w.only)) {
		found.Open = append(found.Open, cmp.Or(*former, w.only))
	}
	for _, s := range sockets {
		switch {
		case !s.Addr().Unmap().IsLoopback():
			found.Others = append(found.Others, s.Port())
		case slices.Contains(found.Closed, s.Port()):
			found.Loopback = append(found.Loopback, s.Port())
		}
	}
	slices.Sort(found.Others)
	slices.Sort(found.Loopback)
	found.Others, found.Loopback = slices.Compact(found.Others), slices.Compact(found.Loopback)
	found.Others = found.Others[:min(len(found.Others), maxOtherPorts)]
	return found
}
