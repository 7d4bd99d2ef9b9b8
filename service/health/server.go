package health

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// PortUnchecked starts the note about a port that is not known to be open or closed. Programs use api.ReasonPortUnchecked.
const PortUnchecked = "cannot check whether a task listens on port "

// IsServer reports whether the tasks of a service are meant to keep running, because the service has a published port
// or a route. A health check does not count, because setup steps that exit have health checks, too.
func IsServer(spec swarm.ServiceSpec) bool {
	if api.Job(spec.Mode) {
		return false
	}
	published := spec.EndpointSpec != nil && len(spec.EndpointSpec.Ports) > 0
	return published || api.RoutesHTTP(spec.Labels) || api.TraefikRoutes(spec.Labels)
}

// ServerExited says why the task of a server that exits with 0 has failed.
const ServerExited = "a task has exited with code 0, but the service is a server and must keep running"

// MustKeepRunning reports whether an exit with 0 is a failure of a service, even if its restart policy accepts that exit.
func MustKeepRunning(spec swarm.ServiceSpec) bool {
	return api.HasComposeRules(spec.Labels) && IsServer(spec)
}

// RunsAsServer reports whether a service has shown that it is no setup step, although it may have no port or route: it has
// a health check, and one of its tasks has been running for longer than such a step takes. A database is an example.
func RunsAsServer(service swarm.Service, tasks []swarm.Task, now time.Time) bool {
	box := service.Spec.TaskTemplate.ContainerSpec
	if api.Job(service.Spec.Mode) || box == nil || box.Healthcheck == nil {
		return false
	}
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return t.Status.State == swarm.TaskStateRunning && now.Sub(t.Status.Timestamp) > longestStep
	})
}
