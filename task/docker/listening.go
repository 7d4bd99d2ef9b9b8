package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/task"
)

// A container without a health check is ready when it accepts connections on all TCP ports that clients use.
// Some programs never listen on some or all of these ports. The node therefore requires only the ports on
// which earlier tasks of the service accepted connections. For the other ports it waits only for the update
// monitor period, but at least five seconds. The node keeps checking closed ports afterwards, because a port
// gets no traffic until it is open. It then reads the task's sockets, because a program may open a port for exactly one client.

const (
	// readyWithin is the minimum time that a container gets to open its ports. It equals Swarm's default
	// update monitor period. A shorter monitor period does not reduce it, because servers on a busy machine
	// need time to start listening.
	readyWithin = 5 * time.Second
	// listenWithin is how long a task may take to accept connections on a port that must be open.
	// Databases, Java and Rails take up to 90 seconds, and longer on a busy machine.
	listenWithin = 5 * time.Minute
	// dialWithin is the timeout of one TCP probe of a port. It is short because the task runs on the same machine.
	dialWithin = time.Second
	// probeMin and probeMax are the minimum and maximum interval between two port probes. Within these
	// limits, the interval is one twentieth of the time since the container started.
	probeMin = 10 * time.Millisecond
	probeMax = 5 * time.Second
)

// readyExposed is a placeholder in a container's readiness labels. It stands for the only TCP port that the
// image exposes (api.ExposedPort), whose number is unknown until the container exists.
const readyExposed = "exposed"

// readyLabels returns the labels with a container's readiness conditions.
func readyLabels(spec *swarm.ServiceSpec, must []uint16) map[string]string {
	settings, err := api.ReadSettings(spec.Labels)
	skip := err == nil && settings.SkipPortCheck
	ports := api.ClientPorts(spec)
	switch {
	// The service has turned the port readiness check off. Set the ports label anyway, so that the function
	// exposedPort can find the image's exposed port. Because the timeout label is not set, no port check
	// runs.
	case skip && slices.Contains(ports, api.ExposedPort):
		return map[string]string{labelReadyPorts: readyExposed}
	case skip || len(ports) == 0:
		return nil
	}
	within := readyWithin
	if u := spec.UpdateConfig; u != nil {
		within = max(within, u.Monitor)
	}
	labels := map[string]string{labelReadyPorts: portLabel(ports), labelReadyWithin: within.String()}
	if len(must) > 0 {
		labels[labelReadyMust] = portLabel(must)
		if settings.StartTimeout == 0 { // If the service has a start timeout, the managers enforce it by replacing the task.
			labels[labelReadyLimit] = max(within, listenWithin).String()
		}
	}
	return labels
}

func portLabel(ports []uint16) string {
	var all []string
	for _, p := range ports {
		if p == api.ExposedPort {
			all = append(all, readyExposed)
		} else {
			all = append(all, strconv.Itoa(int(p)))
		}
	}
	return strings.Join(all, ",")
}

// labelledPorts parses the list of port numbers in the given label of a container.
func labelledPorts(c *container.Config, label string) (ports []uint16) {
	for text := range strings.SplitSeq(c.Labels[label], ",") {
		n, _ := strconv.ParseUint(text, 10, 16)
		if text == readyExposed {
			n = uint64(onlyExposed(c))
		}
		if p := uint16(n); p != 0 {
			ports = append(ports, p)
		}
	}
	return sets.Unique(ports)
}

// exposedPort returns the single TCP port that a container exposes, if the service's labels do not specify a
// port for clients. Otherwise it returns 0.
func exposedPort(c *container.Config) uint16 {
	if c == nil || !slices.Contains(strings.Split(c.Labels[labelReadyPorts], ","), readyExposed) {
		return 0
	}
	return onlyExposed(c)
}

// onlyExposed returns the only TCP port that a container exposes, whether through its image or its own
// configuration. It returns 0 if the container exposes no TCP port or several.
func onlyExposed(c *container.Config) (port uint16) {
	for p := range c.ExposedPorts {
		if p.Proto() != "tcp" {
			continue
		}
		if port != 0 {
			return 0
		}
		port = uint16(p.Int())
	}
	return port
}

// portState is the result of one TCP probe of a container's port.
type portState int

const (
	unreachable portState = iota // The probe could not reach the container, which says nothing about whether the task listens.
	refuses
	accepts
)

// listening is the readiness condition that a container meets by accepting TCP connections on its ports.
type listening struct {
	ports, must   []uint16
	started       time.Time
	within, limit time.Duration // limit is 0 if there is no timeout for the required ports.
	probe         func(ctx context.Context, port uint16) portState
	// obsolete reports whether clients no longer use a port. It may be nil.
	obsolete func(port uint16) bool
	// others describes the ports on which the container listens. It may be nil.
	others func() string

	// sockets returns the container's listening TCP sockets, and how long a new task has to open its ports. It may be nil.
	sockets func() ([]netip.AddrPort, time.Duration, error)

	state   map[uint16]portState
	history portHistory
	isReady bool
}

// listeningOf returns the port readiness condition stored in a container's labels, or nil if there is none.
func (p *probes) listeningOf(in *container.InspectResponse, started time.Time) *listening {
	within, err := time.ParseDuration(in.Config.Labels[labelReadyWithin])
	if err != nil {
		return nil
	}
	ports, hosts := labelledPorts(in.Config, labelReadyPorts), addresses(in)
	hosts = append(hosts, strings.Fields(in.Config.Labels[labelOwnerAddresses])...)
	if len(hosts) == 0 || len(ports) == 0 {
		return nil // The container uses the network of the host or of another container, or it exposes no port.
	}
	limit, _ := time.ParseDuration(in.Config.Labels[labelReadyLimit])
	return &listening{
		ports: ports, must: labelledPorts(in.Config, labelReadyMust), started: started, within: within, limit: limit,
		probe: func(ctx context.Context, port uint16) portState { return p.probePort(ctx, hosts, port) },
		state: map[uint16]portState{},
	}
}

// look implements condition.
func (l *listening) look(ctx context.Context) (f finding, final bool) {
	if l.obsolete != nil {
		l.ports = slices.DeleteFunc(l.ports, func(p uint16) bool { return l.state[p] != accepts && l.obsolete(p) })
	}
	pending := slices.DeleteFunc(slices.Clone(l.ports), func(p uint16) bool { return l.state[p] == accepts })
	if l.isReady {
		l.lookAtSockets(ctx, pending)
	} else {
		for _, p := range pending {
			l.state[p] = l.probe(ctx, p)
		}
	}
	f = l.finding(time.Since(l.started))
	final = !l.history.isUnsettled && !slices.ContainsFunc(pending, func(p uint16) bool { return l.state[p] != accepts })
	if !l.isReady && !final && f.health != task.Starting {
		l.isReady = true
		l.lookAtSockets(ctx, nil) // The history begins with the ports that the task has opened by now.
	}
	if f.problem != "" && l.others != nil {
		f.others = l.others()
	}
	return f, final
}

// lookAtSockets checks the pending ports of a ready task.
func (l *listening) lookAtSockets(ctx context.Context, pending []uint16) {
	var sockets []netip.AddrPort
	if l.sockets != nil {
		if found, limit, err := l.sockets(); err == nil { // After an error, connections decide.
			sockets = found
			l.history.look(l.ports, sockets, time.Since(l.started) < limit)
		}
	}
	probed := probeSockets(sockets, pending, func(port uint16) portState { return l.probe(ctx, port) })
	for _, p := range probed.Open {
		l.state[p] = accepts
	}
	for _, p := range probed.Closed {
		l.state[p] = refuses
	}
}

// pause returns how long to wait before the next port probe. It shortens the interval so that a probe runs as
// soon as a readiness timeout expires. It implements the condition interface.
func (l *listening) pause() time.Duration {
	age := time.Since(l.started)
	pause := min(max(age/20, probeMin), probeMax)
	for _, limit := range []time.Duration{l.within, l.limit} {
		if left := limit - age; left > 0 {
			pause = min(pause, left)
		}
	}
	return pause
}

// finding derives a container's readiness from the state of its ports and the time since the container started.
func (l *listening) finding(age time.Duration) finding {
	found := &api.Listening{Transient: l.history.transientPorts()}
	for _, p := range l.ports {
		switch l.state[p] {
		case accepts:
			found.Open = append(found.Open, p)
		case refuses:
			found.Closed = append(found.Closed, p)
		}
	}
	missing := sets.Among(found.Closed, l.must)
	switch {
	case len(found.Open) == len(l.ports):
		return finding{health: task.NoHealth, listening: found}
	case age < l.within:
		return finding{health: task.Starting}
	case len(missing) == 0:
		return finding{health: task.NoHealth, listening: found}
	case l.limit == 0 || age < l.limit:
		problem := notAccepted(missing) + " yet"
		if l.limit > 0 {
			problem += waitsUntil(l.started.Add(l.limit))
		}
		return finding{health: task.Starting, listening: found, problem: problem}
	}
	return finding{health: task.NoHealth, listening: found, problem: fmt.Sprintf("%s within %s", notAccepted(missing), l.limit)}
}

func waitsUntil(t time.Time) string { return ": waits until " + t.UTC().Format("15:04:05 UTC") }

func notAccepted(ports []uint16) string {
	if len(ports) == 1 {
		return fmt.Sprintf("no connection accepted on port %d", ports[0])
	}
	return "no connections accepted on ports " + strings.ReplaceAll(api.PortRanges(api.JoinPorts(ports)), ",", ", ")
}

// probePort tries a TCP connection to a port on each IP address of a container, until a connection succeeds.
func (p *probes) probePort(ctx context.Context, hosts []string, port uint16) portState {
	found := unreachable
	for _, host := range hosts {
		ctx, cancel := context.WithTimeout(ctx, dialWithin)
		conn, err := p.network.Dial(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))))
		cancel()
		if err == nil {
			_ = conn.Close()
			return accepts
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			found = refuses
		}
	}
	return found
}
