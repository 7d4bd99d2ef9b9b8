package task

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// routesChanged reports whether a service has other routes or published ports in a new state. The executor must then check the
// ports of the service's tasks again. old may be nil.
func routesChanged(old, now *api.NodeState, serviceID string) bool {
	if old == nil {
		return false
	}
	was, is := old.Endpoints[serviceID], now.Endpoints[serviceID]
	if was == is || is == nil {
		return false
	}
	if was == nil {
		return len(is.HTTP)+len(is.Ports) > 0
	}
	sameTarget := func(a, b api.Port) bool { return a.Protocol == b.Protocol && a.Target == b.Target }
	samePorts := slices.EqualFunc(was.Ports, is.Ports, sameTarget) && slices.EqualFunc(was.FormerPorts, is.FormerPorts, sameTarget)
	return !samePorts || !maps.Equal(was.HTTP, is.HTTP)
}

// lacksPortReport reports whether the managers do not have the latest result for the ports of a running task.
// A report can be lost when the daemon restarts.
func lacksPortReport(known *api.Task, local status) bool {
	if local.State != swarm.TaskStateRunning || known.Status.State != swarm.TaskStateRunning || local.Listening == nil {
		return false
	}
	return !local.Listening.Equal(known.Listening)
}

// listening returns the result of the port checks to report for a task that has a container. It keeps the
// last result for the routes until there is a new one, which takes a moment after the daemon has started.
func (s situation) listening() *api.Listening {
	was, is := s.status.Listening, s.container.Listening
	switch {
	case is == nil:
		return was
	case is.Route != nil || was == nil || was.Route == nil:
		return is
	}
	kept := *is
	kept.Route = was.Route
	return &kept
}
