package api

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// ExposedPort is a placeholder for the only TCP port that a task's image exposes. The actual port number is
// unknown until the task's container exists.
const ExposedPort uint16 = 0

// Listening is the result of a node's probe of the TCP ports through which clients reach a task. A port that
// the node cannot reach is in neither Open nor Closed.
type Listening struct {
	Open   []uint16 `json:",omitempty"` // Open lists the ports that accept connections.
	Closed []uint16 `json:",omitempty"` // Closed lists the ports that refuse connections.
	// Transient lists the ports of Open that the task has closed again, or has opened long after its start. The next
	// task need not open them.
	Transient []uint16 `json:",omitempty"`
	// IPv4Only are the targets of published ports, TCP or UDP, on which the task listens with IPv4 only,
	// although it has an IPv6 address.
	IPv4Only []SocketPort `json:",omitempty"`
	// Route is the result for the ports of the service's routes. Unlike Open and Closed, it follows changes of
	// the service's labels, and also exists for a task with a health check.
	Route *RouteProbe `json:",omitempty"`
	// Overdue is set when the task has had enough time to open a closed port that was served before. NoPorts is set
	// while the task listens on no port at all. Nodes report both only for services with ComposeLabel.
	Overdue bool `json:",omitempty"`
	NoPorts bool `json:",omitempty"`
	// Awaited is set while a task with sidecars still has time to open a port that was served before. Closed does not list
	// that port yet. The task is RUNNING meanwhile, because the program behind the port may be a sidecar that waits for it.
	Awaited bool `json:",omitempty"`
}

// SocketPort is a port inside a container.
type SocketPort struct {
	Protocol string // tcp or udp
	Number   uint16
}

// NotListening starts the note about a port on which no task listens. Programs use ReasonNotListening.
const NotListening = "no task listens on port "

// Equal reports whether two probe results are the same.
func (l *Listening) Equal(o *Listening) bool {
	if l == nil || o == nil {
		return l == o
	}
	ports := slices.Equal(l.Open, o.Open) && slices.Equal(l.Closed, o.Closed) && slices.Equal(l.IPv4Only, o.IPv4Only)
	ports = ports && slices.Equal(l.Transient, o.Transient)
	return ports && l.Route.Equal(o.Route) && l.Overdue == o.Overdue && l.NoPorts == o.NoPorts && l.Awaited == o.Awaited
}

// MissingPorts returns the ports on which a task must accept connections and does not.
func (t *Task) MissingPorts() (missing []uint16) {
	if t.Listening == nil || len(t.MustListen) == 0 {
		return nil
	}
	var closedRoutes []uint16
	if route := t.Listening.Route; route != nil && route.Overdue {
		closedRoutes = route.Closed
	}
	closed := sets.Of(t.Listening.Closed, closedRoutes)
	for _, p := range t.MustListen {
		if p == ExposedPort {
			p = t.Exposed
		}
		if closed[p] {
			missing = append(missing, p)
		}
	}
	return missing
}

// ClientPorts returns the TCP ports through which clients reach a service's tasks: the targets of its
// published ports and the ports of its reverse proxy routes. A service that can scale to zero has at least
// the port that its image exposes, because a client waits for the service's first task.
func ClientPorts(spec *swarm.ServiceSpec) (ports []uint16) {
	for _, p := range PortsOf(spec) {
		if (p.Protocol == swarm.PortConfigProtocolTCP || p.Protocol == "") && p.TargetPort != 0 {
			ports = append(ports, uint16(p.TargetPort))
		}
	}
	ports = append(ports, routedPorts(spec)...)
	if len(ports) == 0 && canScaleToZero(spec.Labels) {
		return []uint16{ExposedPort}
	}
	return sets.Unique(ports)
}

// routedPorts returns the ports of a service's HTTP routes.
func routedPorts(spec *swarm.ServiceSpec) []uint16 {
	if !OnIngress(spec.Labels) {
		return nil
	}
	if named := HTTPPorts(spec.Labels); len(named) > 0 {
		return named
	}
	return []uint16{ExposedPort}
}

// FormerPorts returns, for each container port after a service update, the other container ports that had the same
// purpose before the update. These are the old targets of the same published port, and the old ports of the reverse proxy
// routes if the port serves a route. before may be nil.
func FormerPorts(now, before *swarm.ServiceSpec) map[uint16][]uint16 {
	if before == nil {
		return nil
	}
	former := map[uint16][]uint16{}
	for _, port := range routedPorts(now) {
		former[port] = routedPorts(before)
	}
	type published struct {
		protocol swarm.PortConfigProtocol
		port     uint32
	}
	targets := map[published]uint16{}
	for _, p := range PortsOf(before) {
		targets[published{p.Protocol, p.PublishedPort}] = uint16(p.TargetPort)
	}
	for _, p := range PortsOf(now) {
		if was, ok := targets[published{p.Protocol, p.PublishedPort}]; ok && p.PublishedPort != 0 {
			former[uint16(p.TargetPort)] = append(former[uint16(p.TargetPort)], was)
		}
	}
	return former
}
