package world

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/lb"
)

// Answer is what a client gets from a host's routing mesh or reverse proxy.
type Answer struct {
	// Status is the HTTP status. It is 0 if the connection was refused or timed out, or if the client has to wait.
	Status int
	// Waits is true if the service is scaled to zero. The mesh has then asked for a task, and the client should try again.
	Waits bool
}

// Connect sends an HTTP request to a published TCP port of the host. Like the kernel, it tries only one task.
func (m *Mesh) Connect(published uint16) Answer {
	ports := m.Table().Ports
	i := slices.IndexFunc(ports, func(p lb.Port) bool { return p.Protocol == "tcp" && p.Published == published })
	if i < 0 {
		return Answer{}
	}
	port := ports[i]
	if len(port.Backends) == 0 {
		return Answer{Waits: m.wake(port.Sleeper)}
	}
	backend := port.Backends[m.nextTurn()%len(port.Backends)]
	return Answer{Status: m.forward(backend, port.TargetOf(backend))}
}

// Request sends an HTTP request to the first route of a service, by the service's ID. Like the reverse proxy, it tries
// other tasks if one does not accept the connection. Unlike the reverse proxy, it does not hold the request.
func (m *Mesh) Request(serviceID string) Answer {
	services := m.Table().HTTP
	i := slices.IndexFunc(services, func(s lb.HTTPService) bool { return s.ID == serviceID })
	if i < 0 {
		return Answer{}
	}
	s := services[i]
	route := m.routeOf(serviceID)
	if route == nil {
		return Answer{Status: http.StatusNotFound}
	}
	// A step that has no common divisor with 100 spreads the canary's share evenly over consecutive requests.
	turn := m.nextTurn()
	toCanary := len(s.New) > 0 && (len(s.Backends) == 0 || turn*37%100 < s.Canary.Share)
	backends := s.Backends
	if toCanary {
		backends = s.New
	}
	if len(backends) == 0 && m.wake(s.Sleeper) {
		return Answer{Waits: true}
	}
	for offset := range backends {
		b := backends[(turn+offset)%len(backends)]
		ports := []uint16{b.Port}
		if route.Port != 0 {
			ports[0] = route.Port
		}
		if s.FormerPort != nil {
			ports = append(ports, *s.FormerPort, b.Port)
		}
		for _, port := range ports {
			if status := m.forward(b.Addr, port); status != 0 {
				m.counters.add(route, b.Task, status, toCanary)
				return Answer{Status: status}
			}
		}
	}
	// The real reverse proxy holds a request while a task is starting, so such a request is no error.
	if s.Recovery == api.RecoveryNone {
		m.counters.add(route, "", http.StatusServiceUnavailable, false)
	}
	return Answer{Status: http.StatusServiceUnavailable}
}

// forward returns the status with which the container at an IP address answers, or 0 if it accepts no connection.
func (m *Mesh) forward(addr netip.Addr, port uint16) int {
	w := m.host.world
	for _, h := range w.Hosts() {
		c, found := h.Engine.At(addr)
		reached := h == m.host || w.Net.Reaches(m.host.Name, h.Name)
		if !found || !reached || !c.Serving || c.App.Port != port {
			continue
		}
		h.Mesh.counters.connected(m.host.Addr, addr)
		if c.App.Kind == engine.Errors {
			return http.StatusInternalServerError
		}
		return http.StatusOK
	}
	return 0
}

// wake asks the daemon for a task of a service that is scaled to zero, and reports whether the service is such a one.
func (m *Mesh) wake(sleeper *lb.Sleeper) bool {
	if sleeper == nil {
		return false
	}
	m.mu.Lock()
	ask := m.config.Ask
	m.mu.Unlock()
	if m.host.DaemonResponds() {
		ask(sleeper.Service)
	}
	return true
}

func (m *Mesh) nextTurn() int { return int(m.turn.Add(1)) }
