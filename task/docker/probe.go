package docker

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// A running container may not be ready for traffic yet. A container with a health check is ready when the
// check passes (see earlycheck.go). Other containers are ready when their ports accept connections (see
// listening.go). Until then, the task is STARTING, gets no traffic, and delays a rolling update.
//
// The readiness conditions are stored in the container's labels, because the daemon may restart at any time.
// Inspect starts a probe for a container that has a condition, unless a probe is already running. The worker
// is notified whenever a probe's result changes.

// These container labels store a container's readiness conditions.
const (
	labelReadyPorts  = "com.shoal.ready.ports"  // The ports to probe, such as "80,443". See also readyExposed.
	labelReadyWithin = "com.shoal.ready.within" // How long to wait for ports that are not required, such as "5s".
	labelReadyMust   = "com.shoal.ready.must"   // The ports that must be open before the container is ready, such as "80".
	// The timeout for the required ports, such as "5m0s". The label is absent if there is no timeout.
	labelReadyLimit    = "com.shoal.ready.limit"
	labelStartInterval = "com.shoal.health.start-interval"
)

// condition is a readiness condition that a running container has to meet.
type condition interface {
	// look runs the readiness probe once. If final is true, no further probes are needed.
	look(ctx context.Context) (f finding, final bool)
	// pause returns how long to wait before the next probe.
	pause() time.Duration
}

// finding is the result of a readiness probe of a container.
type finding struct {
	health    task.Health
	listening *api.Listening // The open and closed ports. See task.Container.
	// problem is an error message that names the ports that must accept connections but do not. It is
	// reported as task.Container.PortError.
	problem string
	// others describes the ports on which the container listens instead. It is set together with problem.
	others string
}

func (f finding) equal(o finding) bool {
	return f.health == o.health && f.problem == o.problem && f.others == o.others && f.listening.Equal(o.listening)
}

// conditionOf returns the readiness condition of a container, or nil if there is nothing to probe.
func (p *probes) conditionOf(c *client.Client, in *container.InspectResponse) condition {
	if in.State == nil || !in.State.Running || in.Config == nil {
		return nil
	}
	started, err := time.Parse(time.RFC3339Nano, in.State.StartedAt)
	if err != nil {
		return nil
	}
	if h := in.State.Health; h != nil && h.Status != container.NoHealthcheck && h.Status != "" {
		if check := p.earlyCheckOf(c, in, started); check != nil {
			return check
		}
		return nil
	}
	if l := p.listeningOf(in, started); l != nil {
		return l
	}
	return nil
}

// addresses returns the addresses at which this node can reach a container.
func addresses(in *container.InspectResponse) []string {
	var all []string
	if in.NetworkSettings == nil {
		return nil
	}
	for _, n := range in.NetworkSettings.Networks {
		for _, a := range []string{n.IPAddress, n.GlobalIPv6Address} {
			if _, err := netip.ParseAddr(a); err == nil {
				all = append(all, a)
			}
		}
	}
	return all
}

// probes tracks the running readiness probes of containers and the results of finished probes.
type probes struct {
	ctx    context.Context // ctx is canceled when the executor is closed.
	cancel context.CancelFunc
	wait   sync.WaitGroup

	network ContainerNetwork

	mu   sync.Mutex
	hint func(taskID string) // hint notifies the worker about a task. It is replaced on each new connection to the engine.
	of   map[string]*probe   // The key is the container ID.

	sockets *socketWatchers
	routes  *routeWatchers
	ports   *portWatchers
}

type probe struct {
	found  finding // The latest result of the probe.
	cancel context.CancelFunc
}

func newProbes(network ContainerNetwork) *probes {
	p := &probes{network: network, of: map[string]*probe{}, hint: func(string) {}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.sockets, p.routes = newSocketWatchers(p), newRouteWatchers(p)
	p.ports = newPortWatchers(p)
	return p
}

func (p *probes) setNotifier(hint func(taskID string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hint = hint
}

// applyResult copies the latest readiness probe result into a container's status. It starts the probe if necessary,
// and stops the probe if the container has no readiness condition.
func (p *probes) applyResult(c *task.Container, want condition) {
	if want == nil {
		p.end(c.ID)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.of[c.ID]
	if now == nil {
		if l, ok := want.(*listening); ok {
			taskID, pid := c.TaskID, c.PID
			l.others = func() string { return p.otherPorts(pid) }
			l.sockets = func() ([]netip.AddrPort, time.Duration, error) {
				sockets, err := p.sockets.listeners(pid, "tcp")
				return sockets, timeToListen(p.sockets.nodeState(), taskID), err
			}
			l.obsolete = func(port uint16) bool { return isFormerRoutePort(p.sockets.nodeState(), taskID, port) }
		}
		now = p.start(c.ID, c.TaskID, want)
	}
	c.Health, c.Listening, c.PortError = now.found.health, now.found.listening, now.found.problem
}

// end stops the readiness probe of a container that is no longer running, because another container may get
// the same IP address.
func (p *probes) end(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := p.of[id]; now != nil {
		now.cancel()
		delete(p.of, id)
	}
}

// start runs a container's readiness probe repeatedly in the background until the result is final.
func (p *probes) start(id, taskID string, want condition) *probe {
	ctx, cancel := context.WithCancel(p.ctx)
	n := &probe{found: finding{health: task.Starting}, cancel: cancel}
	p.of[id] = n
	p.wait.Go(func() {
		defer cancel()
		for {
			found, final := want.look(ctx)
			if ctx.Err() != nil {
				return
			}
			p.mu.Lock()
			changed := !found.equal(n.found)
			n.found = found
			hint := p.hint
			p.mu.Unlock()
			if changed || final {
				hint(taskID)
			}
			if final {
				return
			}
			if !notify.Sleep(ctx, want.pause()) {
				return
			}
		}
	})
	return n
}

// close stops all readiness probes and waits for them to exit.
func (p *probes) close() {
	p.cancel()
	p.wait.Wait()
}

// announce makes the worker inspect a task's container.
func (p *probes) announce(taskID string) {
	p.mu.Lock()
	hint := p.hint
	p.mu.Unlock()
	hint(taskID)
}
