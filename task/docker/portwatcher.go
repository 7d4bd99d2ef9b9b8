package docker

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/task"
)

// The probe in listening.go covers only containers without a health check, and only the ports that they were created
// with. For a service with api.ComposeLabel, the node also checks the present published ports of every task, and reports
// a task that listens on no port at all. It reads the task's sockets, and stops when it has found what it looks for.

// portWatchers holds a portWatcher for each running task of such a service.
type portWatchers struct {
	probes *probes
	dial   func(ctx context.Context, hosts []string, port uint16) portState

	mu sync.Mutex
	of map[string]*portWatcher // The key is the task ID.
}

// portWatcher checks the ports of one run of a task's container.
type portWatcher struct {
	taskID string
	pid    int
	hosts  []string

	mu      sync.Mutex
	healthy bool
	// since is the time from which the task's timeout counts.
	since time.Time
	// ports are the targets that were checked last. opened has every port that the task was ever found to listen on.
	ports, opened []uint16
	history       portHistory
	// hasListened is set once a task without published ports has had a socket that clients can reach.
	hasListened bool
	found       portFindings
	polling     bool
}

// portFindings is the result of one check. The zero value means that there is nothing to report.
type portFindings struct {
	checked      bool
	open, closed []uint16
	transient    []uint16 // transient is api.Listening.Transient.
	// missing lists the closed ports on which the task must listen before it is ready.
	missing []uint16
	// due is the time at which closed ports become a failure. It is zero if none of them was served before.
	due              time.Time
	overdue, noPorts bool
	others           []uint16
	awaited          bool // awaited is api.Listening.Awaited.
}

func newPortWatchers(p *probes) *portWatchers {
	return &portWatchers{probes: p, dial: p.probePort, of: map[string]*portWatcher{}}
}

// addFindings adds the state of the published ports to the status of a container that was just inspected. ready is the
// container's readiness condition. in is nil if the engine could not be asked.
func (r *portWatchers) addFindings(ctx context.Context, c *task.Container, in *container.InspectResponse, ready condition) {
	w := r.watcherFor(c, in)
	_, byPorts := ready.(*listening)
	isChecked := byPorts && c.Listening != nil || !byPorts && c.Health != task.Starting && c.Health != task.Unhealthy
	if w == nil || !isChecked {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.found.checked && c.Health == task.Healthy {
		w.healthy, w.since = true, time.Now()
	}
	r.look(ctx, w)
	if !w.polling && r.needsPolling(w) {
		w.polling = true
		r.probes.wait.Go(func() { r.poll(w) })
	}
	w.found.addTo(c, byPorts)
}

// addTo completes the result of the container's readiness probe. byPorts is set if that probe checks ports, too.
func (f portFindings) addTo(c *task.Container, byPorts bool) {
	if !f.checked {
		return
	}
	l := *cmp.Or(c.Listening, &api.Listening{})
	l.Open = slices.Concat(l.Open, sets.Without(f.open, l.Open, l.Closed))
	l.Transient = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Transient, f.transient))))
	if !f.awaited {
		l.Closed = slices.Concat(l.Closed, sets.Without(f.closed, l.Open, l.Closed))
	}
	l.Overdue, l.NoPorts, l.Awaited = f.overdue, f.noPorts, f.awaited
	c.Listening = &l
	switch {
	case len(f.missing) == 0, f.awaited:
	case !f.overdue:
		c.Health, c.PortError = task.Starting, notAccepted(f.missing)+" yet"+waitsUntil(f.due)
	default:
		c.PortError = notAccepted(f.missing)
		if byPorts {
			c.Health = task.NoHealth // The task becomes RUNNING with this error, which fails its update.
		}
	}
}

// watcherFor returns the watcher of a running container, or nil if the container needs none.
func (r *portWatchers) watcherFor(c *task.Container, in *container.InspectResponse) *portWatcher {
	r.mu.Lock()
	defer r.mu.Unlock()
	running := c.Phase == task.Running && c.PID > 0 && in != nil
	if w := r.of[c.TaskID]; w != nil && running && w.pid == c.PID {
		return w
	}
	delete(r.of, c.TaskID)
	state := r.probes.sockets.nodeState()
	if !running || state != nil && !hasPortChecks(state.Tasks[c.TaskID]) {
		return nil
	}
	w := &portWatcher{taskID: c.TaskID, pid: c.PID, hosts: addresses(in), since: time.Now()}
	if started, err := time.Parse(time.RFC3339Nano, in.State.StartedAt); err == nil {
		w.since = started
	}
	if state != nil { // A container that is removed while it runs is not inspected again.
		maps.DeleteFunc(r.of, func(id string, _ *portWatcher) bool { return !hasPortChecks(state.Tasks[id]) })
	}
	r.of[c.TaskID] = w
	return w
}

// needsPolling reports whether the result can still change. The caller must hold w.mu.
func (r *portWatchers) needsPolling(w *portWatcher) bool {
	state := r.probes.sockets.nodeState()
	if state == nil {
		return true // The daemon has just started.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	mayChange := len(w.found.closed) > 0 || w.found.noPorts || w.history.isUnsettled
	return r.of[w.taskID] == w && hasPortChecks(state.Tasks[w.taskID]) && mayChange
}

// poll repeats the check, and makes the worker inspect the task whenever the result changes.
func (r *portWatchers) poll(w *portWatcher) {
	for again := true; again && notify.Sleep(r.probes.ctx, w.pause()); {
		w.mu.Lock()
		was := w.found
		r.look(r.probes.ctx, w)
		changed := !reflect.DeepEqual(was, w.found)
		again = r.needsPolling(w)
		w.polling = again
		w.mu.Unlock()
		if changed {
			r.probes.announce(w.taskID)
		}
	}
}

func (w *portWatcher) pause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause := max(time.Since(w.since)/20, probeMin)
	switch f := w.found; {
	case !f.checked:
		return routeProbeMax
	case f.noPorts:
		return pause // A task that has not listened for days will hardly begin to, so the pause has no limit.
	case !f.due.IsZero() && !f.overdue:
		return min(pause, routeProbeMax)
	}
	return min(pause, probeMax)
}

// look checks the task's ports once. The caller must hold w.mu.
func (r *portWatchers) look(ctx context.Context, w *portWatcher) {
	state := r.probes.sockets.nodeState()
	if state == nil || !hasPortChecks(state.Tasks[w.taskID]) {
		return
	}
	want := portChecksOf(state, state.Tasks[w.taskID])
	if w.found.checked && !slices.Equal(want.ports, w.ports) {
		w.since = time.Now()
	}
	w.ports = want.ports
	if want.anyPort {
		r.lookForAnyPort(w)
		return
	}
	var probed api.RouteProbe
	if pending := sets.Without(slices.Concat(want.ports, want.former), w.opened); len(pending) > 0 || w.history.isUnsettled {
		sockets, err := r.probes.sockets.listeners(w.pid, "tcp")
		if err == nil { // After an error, connections decide.
			w.history.look(want.ports, sockets, time.Since(w.since) < timeToListen(state, w.taskID))
		}
		probed = probeSockets(sockets, pending, func(port uint16) portState { return r.dial(ctx, w.hosts, port) })
		w.opened = append(w.opened, probed.Open...)
	}
	w.found = want.evaluate(w.opened, probed.Closed, w.healthy, w.since, time.Now())
	w.found.others = probed.Others
	w.found.transient = w.history.transientPorts()
}

// firstClientPort is the lowest port that Linux gives to clients. A client's UDP socket looks like that of a server.
const firstClientPort = 32768

// lookForAnyPort checks whether a task without published ports is a server. The caller must hold w.mu.
func (r *portWatchers) lookForAnyPort(w *portWatcher) {
	if !w.hasListened {
		tcp, tcpErr := r.probes.sockets.listeners(w.pid, "tcp")
		udp, udpErr := r.probes.sockets.listeners(w.pid, "udp")
		if tcpErr != nil || udpErr != nil {
			return // The container may just have exited.
		}
		udp = slices.DeleteFunc(slices.Clone(udp), func(s netip.AddrPort) bool { return s.Port() >= firstClientPort })
		w.hasListened = len(portsOf(slices.Concat(tcp, udp), isReachable)) > 0
	}
	w.found = portFindings{checked: true, noPorts: !w.hasListened}
}
