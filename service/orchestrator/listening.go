package orchestrator

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A container without a health check shows that it is ready by accepting connections. Only earlier tasks
// reveal whether it will ever do so, because some services publish ports on which nothing listens. A new task
// must therefore listen on the same ports as the running tasks before it gets traffic and before the next old
// task is stopped. In some services only one task listens, such as the leader of a database. In that case a
// new task is not required to listen.

// portCounts counts, for each TCP port, the tasks that listen on the port and the running tasks that do not.
type portCounts map[uint16]struct{ open, closed int }

// add adds a task to the counts if sign is 1, or subtracts it if sign is -1. A task that is not listening yet
// counts with the ports of its predecessors. So does a task whose node cannot detect listening ports, for as
// long as the task runs.
func (c portCounts) add(t *api.Task, sign int) {
	var transient map[uint16]bool
	if t.Listening != nil && len(t.Listening.Transient) > 0 {
		transient = sets.Of(t.Listening.Transient)
	}
	change := func(port uint16, open, closed int) {
		if transient[port] {
			return // The task has not had this port open since its start.
		}
		n := c[port]
		n.open, n.closed = n.open+sign*open, n.closed+sign*closed
		if c[port] = n; n.open == 0 && n.closed == 0 {
			delete(c, port)
		}
	}
	for _, port := range t.MustListen {
		change(port, 1, 0)
	}
	if t.Listening == nil {
		return
	}
	open, closed := t.Listening.Open, t.Listening.Closed
	if route := t.Listening.Route; route != nil {
		open = slices.Concat(open, route.Open)
		// An old task that still serves on the former port of a route says nothing about the new port.
		if len(route.Open) == 0 {
			closed = slices.Concat(closed, route.Closed)
		}
	}
	for _, port := range open {
		change(port, 1, 0)
		if port == t.Exposed {
			change(api.ExposedPort, 1, 0)
		}
	}
	if t.Status.State == swarm.TaskStateRunning && len(closed) > 0 {
		for _, port := range sets.Without(closed, t.MissingPorts()) {
			change(port, 0, 1)
		}
	}
}

// listened returns the ports that all of the counted tasks listen on.
func (c portCounts) listened() (ports []uint16) {
	for _, port := range slices.Sorted(maps.Keys(c)) {
		if n := c[port]; n.open > 0 && n.closed == 0 {
			ports = append(ports, port)
		}
	}
	return ports
}

// countPorts counts the listening ports of all tasks that were wanted when the plan started.
func (p *serviceView) countPorts() portCounts {
	counts := portCounts{}
	if p.settled != nil {
		maps.Copy(counts, p.settled.ports)
	}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.before != nil && scheduler.Wanted(t.before) {
				counts.add(t.before, 1)
			}
		}
	}
	return counts
}

// rememberPorts stores in the service which ports its tasks listened on. It is called when the service is
// stopped or scaled to zero, because the task records may then be deleted.
func (p *draft) rememberPorts() {
	counts := p.countPorts()
	if now := counts.listened(); len(counts) > 0 && !slices.Equal(now, p.service.Listened) {
		p.edit().Listened = now
	}
}

// mustListen returns the ports that a new task of a revision must listen on before it counts as ready.
func (p *serviceView) mustListen(revision string) []uint16 {
	r, ok := p.revisions[revision]
	if !ok || api.Job(modeOf(p.service)) {
		return nil
	}
	if ports, known := p.expected[revision]; known {
		return ports
	}
	if p.listened == nil {
		counts := p.countPorts()
		p.listened = counts.listened()
		if len(counts) == 0 {
			p.listened = p.service.Listened
		}
	}
	var ports []uint16
	if settings, err := api.ReadSettings(r.Spec.Labels); len(p.listened) > 0 && (err != nil || !settings.SkipPortCheck) {
		var before *swarm.ServiceSpec
		if was, ok := p.revisions[p.service.PreviousRevision]; ok {
			before = &was.Spec
		}
		listened, formerPorts := sets.Of(p.listened), api.FormerPorts(&r.Spec, before)
		for _, port := range api.ClientPorts(p.portsSpec(r)) {
			if listened[port] || slices.ContainsFunc(formerPorts[port], func(former uint16) bool { return listened[former] }) {
				ports = append(ports, port)
			}
		}
		if revision == p.service.Revision {
			ports = p.withPresentRoutes(ports, &r.Spec)
		}
	}
	p.expected[revision] = ports
	return ports
}

// lacksPort reports whether a running task still refuses connections on a port that it must listen on. Its
// node has already waited for the maximum start time.
func (t *task) lacksPort() bool { return t.running() && len(t.MissingPorts()) > 0 }
