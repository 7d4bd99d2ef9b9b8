package docker

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// hasPortChecks reports whether a task needs a portWatcher. a may be nil.
func hasPortChecks(a *api.Assignment) bool {
	if a == nil || a.Revision == nil || !api.HasComposeRules(a.Revision.Spec.Labels) {
		return false
	}
	return !a.Task.RunsOnce() && a.Task.Sidecar == nil && !api.Terminal(a.Task.Status.State)
}

// portChecks says what a portWatcher has to find out.
type portChecks struct {
	// ports are the targets of the published TCP ports. moved has those of them that an update has just changed, and former
	// has their earlier targets.
	ports, moved, former []uint16
	must                 []uint16
	// anyPort is set for a task that has neither published ports nor routes.
	anyPort bool
	// hasSidecars is set if the program behind a port may be a sidecar, which starts only when the task is ready.
	hasSidecars bool
	// monitor is the monitor period of the service's updates, and startTimeout is its shoal.start-timeout.
	monitor, startTimeout time.Duration
}

func portChecksOf(state *api.NodeState, a *api.Assignment) portChecks {
	spec := &a.Revision.Spec
	settings, _ := api.ReadSettings(spec.Labels) // The managers have validated the labels.
	checks := portChecks{must: a.Task.MustListen, startTimeout: settings.StartTimeout, hasSidecars: a.Task.Group != nil}
	if spec.UpdateConfig != nil {
		checks.monitor = spec.UpdateConfig.Monitor
	}
	e := cmp.Or(state.Endpoints[a.Task.ServiceID], &api.Endpoint{})
	published := slices.Clone(e.Ports)
	for _, p := range cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			published = append(published, api.Port{Protocol: string(cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP)), Target: uint16(p.TargetPort)})
		}
	}
	// The sockets of a runtime with its own network stack cannot be read.
	checks.anyPort = len(published) == 0 && len(e.HTTP) == 0 && len(api.ClientPorts(spec)) == 0 && settings.Runtime == ""
	if settings.SkipPortCheck {
		return checks
	}
	formerTargets := e.FormerTargets()
	for _, p := range published {
		if p.Protocol != "tcp" {
			continue
		}
		checks.ports = append(checks.ports, p.Target)
		if former, ok := formerTargets[p.Published]; ok {
			checks.moved = append(checks.moved, p.Target)
			checks.former = append(checks.former, former)
		}
	}
	slices.Sort(checks.ports)
	checks.ports = slices.Compact(checks.ports)
	return checks
}

// evaluate returns the findings for a task that has had time since a moment to open its ports. healthy is set if the
// task passes a health check.
func (c portChecks) evaluate(opened, refused []uint16, healthy bool, since, now time.Time) portFindings {
	f := portFindings{checked: len(c.ports) > 0, open: sets.Among(opened, c.ports, c.former), closed: sets.Among(c.ports, refused)}
	f.missing = sets.Among(f.closed, c.must)
	hasMoved := len(sets.Among(f.closed, c.moved)) > 0
	if len(f.missing) == 0 && !hasMoved {
		return f
	}
	// Some health checks pass long before the program listens, for example while a database upgrades its files. But if
	// the task has started and the port's target is new, the target is probably the mistake.
	timeout := listenWithin
	if hasMoved && (healthy && !c.hasSidecars || len(sets.Among(c.former, opened)) > 0) {
		timeout = startedWithin
	}
	f.due = since.Add(cmp.Or(c.startTimeout, max(timeout, c.monitor)))
	f.overdue = !now.Before(f.due)
	f.awaited = c.hasSidecars && len(f.missing) > 0 && !f.overdue
	return f
}
