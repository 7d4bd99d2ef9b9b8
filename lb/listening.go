package lb

import (
	"github.com/shoal-cluster/shoal/cluster/api"
)

// A task may be running before it listens, and some tasks never listen on all of their ports. Only tasks that
// are listening get connections. If no task is listening, connections go to any task and are refused there,
// or they wait if the service has just been scaled up from zero.

// test is a predicate that reports whether a task can accept a certain kind of connection.
type test func(*api.Backend) bool

func (fit test) passesAny(backends []api.Backend) bool {
	for i := range backends {
		if fit(&backends[i]) {
			return true
		}
	}
	return false
}

func anyTask(*api.Backend) bool { return true }

// listensOn returns the predicate that selects the tasks that can accept connections to a published port.
func listensOn(p api.Port, index portIndex) test {
	if p.Protocol != "tcp" {
		return anyTask // Only TCP ports are checked for a listener, so for other protocols any task is accepted.
	}
	return func(b *api.Backend) bool {
		ports := index.of(b)
		return !ports.closed[ports.targetOf(p)]
	}
}

// listens is the task predicate for connections whose target port is not known here. It accepts a task that
// listens on any port or has not been checked.
func listens(b *api.Backend) bool {
	l := b.Listening
	return l == nil || len(l.Open) > 0 || l.Route != nil && len(l.Route.Open) > 0
}

// selectBackendFilter returns the predicate that a task must satisfy to get connections. This is the given predicate if
// at least one task of the service or of its canary satisfies it. The canary argument is nil if the service
// has no canary.
func selectBackendFilter(fit test, of, canary *api.Endpoint) test {
	some := func(fit test) bool {
		return fit.passesAny(of.Backends) || canary != nil && fit.passesAny(canary.Backends)
	}
	switch {
	case some(fit):
		return fit
	case of.Wake != nil && !some(listens):
		// The service was just scaled up from zero and no task is listening yet, so clients keep waiting.
		return func(*api.Backend) bool { return false }
	}
	return anyTask
}
