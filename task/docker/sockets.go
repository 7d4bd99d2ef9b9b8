package docker

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/task"
)

// Many programs listen only on 0.0.0.0. The routing mesh must know this, or it would send IPv6 clients to an
// address at which the task refuses connections. The node reads the container's list of sockets instead of
// connecting to the container. That also works for UDP, and programs with a health check see no unexpected
// connections.

// socketWatchers finds the published ports on which tasks listen with IPv4 only.
type socketWatchers struct {
	probes    *probes // probes runs the watcher goroutines and notifies the worker of their results.
	listeners func(pid int, protocol string) ([]netip.AddrPort, error)
	state     atomic.Pointer[func() *api.NodeState]

	mu sync.Mutex
	of map[string]*socketWatcher // The key is the task ID.
}

// socketWatcher watches the listening sockets of a task's container, until the container exits or restarts.
type socketWatcher struct {
	taskID string
	pid    int
	cancel context.CancelFunc

	mu sync.Mutex
	// ports has the published ports on which the task was found to listen.
	ports map[api.SocketPort]listenedPort
	// reported is set once an IPv4-only port has been reported. withheld is set while a report is postponed
	// because the node's state is not known yet.
	reported, withheld bool
}

type listenedPort struct {
	since time.Time
	ipv6  bool
}

// secondSocketWithin is how long an IPv4-only port is rechecked for an IPv6 socket, because servers open
// their sockets one after the other.
const secondSocketWithin = 10 * time.Second

func newSocketWatchers(p *probes) *socketWatchers {
	return &socketWatchers{probes: p, listeners: p.network.Listeners, of: map[string]*socketWatcher{}}
}

// useState sets the function that returns the node's current state, which includes the published ports. The
// ports cannot be stored in container labels, because a service may publish more ports without replacing its
// tasks.
func (s *socketWatchers) useState(state func() *api.NodeState) { s.state.Store(&state) }

// addFindings adds the IPv4-only ports to the status of a container that was just inspected. It reads the
// sockets right away, so that the first status that makes the task a load balancer backend already includes
// these ports.
func (s *socketWatchers) addFindings(c *task.Container) {
	w := s.watcherFor(c)
	if w == nil || c.Health == task.Starting {
		return
	}
	if s.nodeState() == nil {
		s.withhold(w, c)
		return
	}
	s.look(w)
	if found, report := w.found(); report {
		listening := *cmp.Or(c.Listening, &api.Listening{})
		listening.IPv4Only = found
		c.Listening = &listening
	}
}

// withhold keeps the port information in a task's status unchanged if the task has an IPv4-only socket and
// the daemon has just started. Until the node's state is known, a new report would omit the IPv4-only ports,
// and other nodes would send IPv6 clients to these ports.
func (s *socketWatchers) withhold(w *socketWatcher, c *task.Container) {
	if c.Listening == nil {
		return
	}
	for _, protocol := range []string{"tcp", "udp"} {
		sockets, _ := s.listeners(w.pid, protocol) // Errors are ignored, because the container may have just exited.
		for port, own := range byPort(sockets) {
			if ipv4, ipv6 := listensOn(own, port); ipv4 && !ipv6 {
				c.Listening = nil
				w.mu.Lock()
				w.withheld = true
				w.mu.Unlock()
				return
			}
		}
	}
}

// watcherFor returns the socket watcher of a running container, and starts the watcher if necessary. It
// returns nil if the container is not running or cannot have IPv6 clients.
func (s *socketWatchers) watcherFor(c *task.Container) *socketWatcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := c.Phase == task.Running && c.PID > 0
	if w := s.of[c.TaskID]; w != nil {
		if running && w.pid == c.PID {
			return w
		}
		w.cancel()
		delete(s.of, c.TaskID)
	}
	if !running || !s.mayPublishOnIPv6(c.TaskID) {
		return nil
	}
	ctx, cancel := context.WithCancel(s.probes.ctx)
	w := &socketWatcher{taskID: c.TaskID, pid: c.PID, cancel: cancel, ports: map[api.SocketPort]listenedPort{}}
	s.of[c.TaskID] = w
	s.probes.wait.Go(func() { s.watch(ctx, w) })
	return w
}

// watch polls a task's listening sockets until the task can no longer have IPv6 clients.
func (s *socketWatchers) watch(ctx context.Context, w *socketWatcher) {
	started := time.Now()
	for needed := true; needed && notify.Sleep(ctx, alignedPause(min(max(time.Since(started)/20, probeMin), probeMax))); {
		needed = s.mayPublishOnIPv6(w.taskID)
		if s.look(w) {
			s.probes.announce(w.taskID)
		}
	}
	w.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of[w.taskID] == w {
		delete(s.of, w.taskID)
	}
}

// alignedPause shortens a pause of a second or more, so that the checks of all tasks share the wake-ups of package poll.
func alignedPause(pause time.Duration) time.Duration {
	for _, step := range []time.Duration{poll.Relaxed, time.Second} {
		if pause >= step {
			return pause.Truncate(step) - step + poll.Delay(step)
		}
	}
	return pause
}

// nodeState returns the current state of this node, or nil if the state is not known yet.
func (s *socketWatchers) nodeState() *api.NodeState {
	if state := s.state.Load(); state != nil {
		return (*state)()
	}
	return nil
}

// mayPublishOnIPv6 reports whether a task can have IPv6 clients and therefore needs a socket watcher. It
// returns true for every task until the node's state is known.
func (s *socketWatchers) mayPublishOnIPv6(taskID string) bool {
	state := s.nodeState()
	if state == nil {
		return true
	}
	a := state.Tasks[taskID]
	return a != nil && !api.Terminal(a.Task.Status.State) && slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool { return at.Dual })
}

// look reads a task's listening sockets if the IP versions of a published port are not known yet. It reports
// whether the task's status needs to be updated.
func (s *socketWatchers) look(w *socketWatcher) (changed bool) {
	state := s.nodeState()
	if state == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	changed, w.withheld = w.withheld, false
	read := map[string]map[uint16][]netip.AddrPort{}
	for _, port := range publishedTargets(state, w.taskID) {
		was, known := w.ports[port]
		if known && (was.ipv6 || time.Since(was.since) > secondSocketWithin) {
			continue
		}
		if _, ok := read[port.Protocol]; !ok {
			// After an error, such as when the container has just exited, the port stays unknown.
			sockets, _ := s.listeners(w.pid, port.Protocol)
			read[port.Protocol] = byPort(sockets)
		}
		switch ipv4, ipv6 := listensOn(read[port.Protocol][port.Number], port.Number); {
		case ipv6:
			w.ports[port] = listenedPort{ipv6: true}
			changed = changed || known
		case ipv4 && !known:
			w.ports[port] = listenedPort{since: time.Now()}
			changed = true
		}
	}
	return changed
}

// found returns the sorted ports on which the task listens only with IPv4. The second result is false if the
// task has never had such a port, in which case there is nothing to report.
func (w *socketWatcher) found() (ports []api.SocketPort, report bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for port, listened := range w.ports {
		if !listened.ipv6 {
			ports = append(ports, port)
		}
	}
	slices.SortFunc(ports, func(a, b api.SocketPort) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Protocol, b.Protocol))
	})
	w.reported = w.reported || len(ports) > 0
	return ports, w.reported
}

func byPort(sockets []netip.AddrPort) map[uint16][]netip.AddrPort {
	grouped := map[uint16][]netip.AddrPort{}
	for _, s := range sockets {
		grouped[s.Port()] = append(grouped[s.Port()], s)
	}
	return grouped
}

// listensOn reports whether a port has IPv4 and IPv6 sockets that clients can reach. Loopback and link-local
// addresses do not count.
func listensOn(sockets []netip.AddrPort, port uint16) (ipv4, ipv6 bool) {
	for _, s := range sockets {
		addr := s.Addr().Unmap() // Java binds IPv6 sockets to IPv4 addresses
		if s.Port() == port && !addr.IsLoopback() && !addr.IsLinkLocalUnicast() {
			ipv4 = ipv4 || addr.Is4()
			ipv6 = ipv6 || addr.Is6()
		}
	}
	return ipv4, ipv6
}

// publishedTargets returns the container ports of a task that are the targets of published ports. The result
// may contain duplicates.
func publishedTargets(state *api.NodeState, taskID string) (ports []api.SocketPort) {
	a := state.Tasks[taskID]
	if a == nil {
		return nil
	}
	if a.Revision != nil && a.Revision.Spec.EndpointSpec != nil {
		for _, p := range a.Revision.Spec.EndpointSpec.Ports {
			ports = append(ports, api.SocketPort{Protocol: string(cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP)), Number: uint16(p.TargetPort)})
		}
	}
	e := state.Endpoints[a.Task.ServiceID]
	if e == nil {
		return ports
	}
	if e.Canary != nil { // A canary serves the published ports of its main service.
		for _, other := range state.Endpoints {
			if other.ServiceName == e.Canary.Of {
				e = other
				break
			}
		}
	}
	for _, p := range e.Ports {
		ports = append(ports, api.SocketPort{Protocol: p.Protocol, Number: p.Target})
	}
	return ports
}
