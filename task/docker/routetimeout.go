package docker

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// How long a task may take to open the ports of its routes depends on the evidence that it has finished
// starting. Without any, it has listenWithin.
const (
	// usualPortWithin is for a task that listens where the program is known to serve, but not on the route's port.
	usualPortWithin = 10 * time.Second
	// startedWithin is for a task that seems to have started. The setup scripts of some images run a temporary
	// server on 127.0.0.1, and some health checks pass early.
	startedWithin = 20 * time.Second
	// otherPortWithin is for a task that listens on some other port. That may be a management port, which many
	// programs open first.
	otherPortWithin = 90 * time.Second
)

// routeStart holds the facts that determine how long a task may take to open the ports of its routes.
type routeStart struct {
	found   *api.RouteProbe
	exposed []uint16 // exposed lists the TCP ports that the container exposes.
	former  uint16   // former is the port that the routes had before the last change, or 0.
	healthy bool     // healthy is set if the task passes a health check.
	// expected is set if earlier tasks of the service served a route whose port is closed.
	expected bool
	// monitor is the monitor period of the service's updates, and startTimeout is its shoal.start-timeout.
	monitor, startTimeout time.Duration
}

// timeout returns the time after which the closed ports of the task are a failure.
func (s routeStart) timeout() time.Duration {
	p := s.found
	exposed := func(port uint16) bool { return slices.Contains(s.exposed, port) }
	onlyOnExposed := slices.ContainsFunc(p.Others, exposed) && !slices.ContainsFunc(p.Closed, exposed)
	timeout := listenWithin
	switch {
	case slices.Contains(p.Closed, api.ExposedPort):
		return 0 // Waiting does not help a route without a port.
	case s.startTimeout > 0:
		return s.startTimeout
	case len(p.Loopback) > 0 && s.expected:
		timeout = otherPortWithin // The route worked before, so this may well be the temporary server of a setup script.
	case len(p.Loopback) > 0:
		timeout = startedWithin
	case len(p.Others) == 0:
	case slices.Contains(p.Others, s.former), onlyOnExposed && !s.expected:
		timeout = usualPortWithin
	case s.healthy && !s.expected:
		timeout = startedWithin
	case s.healthy || !s.expected:
		timeout = otherPortWithin
	}
	return max(timeout, s.monitor)
}
