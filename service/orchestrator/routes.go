package orchestrator

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/health"
)

// An update of a service with routes succeeds only if the routes serve. Nodes check the ports, the leader
// counts 5xx responses (package routeapi), and package health evaluates both. This file applies the result.

func routePorts(spec *swarm.ServiceSpec) []uint16 {
	return route.OwnPorts(api.HTTPLabels(spec.Labels), spec.Name)
}

func sameRoutes(a, b *swarm.ServiceSpec) bool {
	return maps.Equal(api.HTTPLabels(a.Labels), api.HTTPLabels(b.Labels))
}

// MarkRouteChange records in a changed service whether its routes have other ports than in the spec before.
func MarkRouteChange(s *api.Service, before *swarm.ServiceSpec) {
	if sameRoutes(&s.Spec, before) {
		return
	}
	ports, former := routePorts(&s.Spec), routePorts(before)
	pending := s.RouteChange
	switch {
	case len(ports) == 0:
		s.RouteChange = nil
	case slices.Equal(ports, former):
	case len(ports) != 1 || len(former) != 1:
		s.RouteChange = &api.RouteChange{}
	case pending != nil && pending.FormerPort != nil && *pending.FormerPort != ports[0]:
		// The port in between was never verified, so the last port that served stays the fallback.
	default:
		s.RouteChange = &api.RouteChange{FormerPort: &former[0]}
	}
}

// portsAreNew reports whether an update has to start only to verify the new ports of the routes, or the new targets of
// published ports.
func (p *rolloutView) portsAreNew() bool {
	return (p.service.RouteChange != nil || p.service.PortChange != nil) && !p.rollout.Begun()
}

// routesServe reports whether an update whose tasks all run may complete. If the routes have failed, it
// applies the failure action. tolerated is true if that action is to continue.
func (p *rolloutPlanner) routesServe(c swarm.UpdateConfig) (complete, tolerated bool) {
	if p.starting() || !api.OnIngress(p.service.Spec.Labels) {
		return true, false
	}
	if p.settled.count() > 0 {
		p.needsAll = true
		return false, false
	}
	routes := health.StoredRoutes(p.service, p.progress.eachTask, func(id string) bool {
		n := p.node(id)
		return n == nil || n.Status.State == swarm.NodeStateDown
	})
	status := routes.PortStatus()
	switch {
	case status == nil:
		// The nodes need a moment to check a route that is new to running tasks.
		due, waits := p.periodEnd(p.rollout.StartedAt, c.Monitor)
		if p.service.RouteChange != nil && routes.Unchecked() && waits {
			p.replanAt(due)
			return false, false
		}
		return true, false
	case status.Reason.Code == api.ReasonRouteStarting:
		return false, false
	case c.FailureAction == swarm.UpdateFailureActionContinue:
		return true, true
	}
	action, text := c.FailureAction, status.Message
	if action == swarm.UpdateFailureActionRollback && !p.rollingBack() && p.progress.refusedBefore() {
		action = swarm.UpdateFailureActionPause
		text += "; not rolled back, because the previous version did not accept these connections either"
	}
	p.applyFailureAction(action, api.Reason{Code: api.ReasonTaskFailed, Task: status.Reason.Task}, text)
	return false, false
}

// refusedBefore reports whether the previous version also refused every port that the present tasks refuse. A
// rollback would then repair no route, and would undo each update of a service with a route to an unused port.
func (p *rolloutView) refusedBefore() bool {
	s := p.service
	if s.RouteChange != nil || s.PreviousRevision == s.Revision {
		return false
	}
	before := p.refusedPorts(func(t *task) bool { return t.Revision == s.PreviousRevision })
	now := p.refusedPorts(func(t *task) bool { return t.Revision == s.Revision && t.wanted() })
	return len(now) > 0 && !slices.ContainsFunc(now, func(port uint16) bool { return !slices.Contains(before, port) })
}

// refusedPorts returns the ports of routes that none of the selected tasks has opened in time.
func (p *rolloutView) refusedPorts(selected func(*task) bool) []uint16 {
	var open, closed []uint16
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if !selected(t) || t.Listening == nil || t.Listening.Route == nil {
				continue
			}
			probe := t.Listening.Route
			open = append(open, probe.Open...)
			if probe.Overdue {
				closed = append(closed, probe.Closed...)
			}
		}
	}
	return slices.DeleteFunc(closed, func(port uint16) bool { return slices.Contains(open, port) })
}

func (p *rolloutView) eachTask(yield func(*api.Task) bool) {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.wanted() && !yield(t.Task) {
				return
			}
		}
	}
}

// heldByRouteErrors reports whether the update must not go on because its new tasks answer with errors. It
// applies the failure action once the errors have lasted long enough.
func (p *rolloutPlanner) heldByRouteErrors(c swarm.UpdateConfig) bool {
	e := p.service.RouteErrors
	if e == nil || e.Blame == nil || e.Blame.Rollout != p.rollout.ID {
		return false
	}
	due, waits := p.periodEnd(e.Blame.Since, health.BlameTimeout)
	switch {
	case c.FailureAction == swarm.UpdateFailureActionContinue:
		return false
	case e.Blame.Final:
		p.applyFailureAction(c.FailureAction, api.Reason{Code: api.ReasonTaskFailed, Task: e.Blame.Task}, health.DescribeErrors(e))
	case !waits:
		return false
	default:
		p.replanAt(due)
	}
	return true
}

// routeRefusal describes a task that has failed because a port of its routes is closed. It returns "" for other tasks.
func routeRefusal(t *task) string {
	if !t.lacksPort() || t.Listening.Route == nil {
		return ""
	}
	for _, port := range t.MissingPorts() {
		if slices.Contains(t.Listening.Route.Closed, port) {
			return health.Refusal(t.Listening.Route, port)
		}
	}
	return ""
}

// withPresentRoutes corrects the ports on which a new task of the current revision must listen. The labels of
// routes can change without a new revision, so the service's labels count, and not those in the revision's spec.
func (p *serviceView) withPresentRoutes(ports []uint16, spec *swarm.ServiceSpec) []uint16 {
	if !sameRoutes(spec, &p.service.Spec) {
		ports = sets.Among(ports, api.ClientPorts(&p.service.Spec))
	}
	change := cmp.Or(p.service.RouteChange, &api.RouteChange{})
	served := change.FormerPort != nil && slices.Contains(p.listened, *change.FormerPort)
	for _, port := range routePorts(&p.service.Spec) {
		if (served || slices.Contains(p.listened, port)) && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports
}
