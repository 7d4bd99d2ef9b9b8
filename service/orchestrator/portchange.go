package orchestrator

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// If an update gives a published port another target, the old tasks keep getting its connections on the former target.
// New tasks must listen on the new target before they are ready; see mustListen. This file also covers an update that
// replaces no task.

// MarkPortChange records in a changed service which of its published ports have other targets than before.
func MarkPortChange(s, old *api.Service) {
	pending := old.PortChange
	s.PortChange = nil
	// Under Swarm's rules, a change that replaces no task takes effect at once.
	isImmediate := s.Revision == old.Revision && pending == nil && !api.HasComposeRules(s.Spec.Labels)
	if isImmediate || api.Job(s.Spec.Mode) {
		return
	}
	var former []api.Port
	oldTargets, targets, pendingTargets := old.TCPTargets(), s.TCPTargets(), pending.Targets()
	for _, p := range old.Endpoint.Ports {
		published := uint16(p.PublishedPort)
		was, is := oldTargets[published], targets[published]
		if was == 0 || is == 0 || p.Protocol != swarm.PortConfigProtocolTCP {
			continue
		}
		// The target in between was never verified, so the last target that served stays the former one.
		if served, ok := pendingTargets[published]; ok && served != is {
			was = served
		}
		if was != is {
			former = append(former, api.Port{Protocol: string(p.Protocol), Published: published, Target: was})
		}
	}
	if len(former) > 0 {
		s.PortChange = &api.PortChange{Former: former}
	}
}

// portsServe is like routesServe, for the published ports that have other targets than before.
func (p *rolloutPlanner) portsServe(c swarm.UpdateConfig) (complete, tolerated bool) {
	if p.service.PortChange == nil || p.starting() || !api.HasComposeRules(p.service.Spec.Labels) {
		return true, false
	}
	if p.settled.count() > 0 {
		p.needsAll = true
		return false, false
	}
	targets, listeners := p.service.TCPTargets(), p.progress.listeners()
	for _, former := range p.service.PortChange.Former {
		target, stranded := targets[former.Published], listeners[former.Target]
		switch {
		case stranded == nil || listeners[target] != nil:
		case !slices.Contains(stranded.Listening.Closed, target):
			// The nodes need a moment to check the new target. Some never do; see api.Listening.
			if due, waits := p.periodEnd(p.rollout.StartedAt, max(c.Monitor, defaultMonitor)); waits {
				p.replanAt(due)
				return false, false
			}
		case !stranded.Listening.Overdue:
			return false, false
		case c.FailureAction == swarm.UpdateFailureActionContinue:
			return true, true
		default:
			const text = "published port %d was served before the update, but no task listens on port %d, only on port %d"
			why := api.Reason{Code: api.ReasonTaskFailed, Task: stranded.ID}
			p.applyFailureAction(c.FailureAction, why, fmt.Sprintf(text, former.Published, target, former.Target))
			return false, false
		}
	}
	return true, false
}

// listeners returns, for each port that a running task listens on, the first such task by ID.
func (p *rolloutView) listeners() map[uint16]*api.Task {
	first := map[uint16]*api.Task{}
	for t := range p.eachTask {
		if t.Status.State != swarm.TaskStateRunning || p.nodeLost(&task{Task: t}) {
			continue
		}
		for port := range t.OpenPorts() {
			if other := first[port]; other == nil || t.ID < other.ID {
				first[port] = t
			}
		}
	}
	return first
}
