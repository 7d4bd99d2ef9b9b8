package task

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// healthyWithin returns situation.healthyWithin for a task of a revision. Docker Compose never stops an unhealthy
// container, so the health checks of many projects give up long before a slow start has finished.
func healthyWithin(r *api.Revision) time.Duration {
	if !api.HasComposeRules(r.Spec.Labels) {
		return 0
	}
	settings, _ := api.ReadSettings(r.Spec.Labels) // The managers have validated the labels, and enforce the start timeout.
	return max(api.FirstHealthWithin, settings.StartTimeout)
}

// mayBecomeHealthy reports whether a task whose health check fails has never been ready, and still has time to start.
func (s situation) mayBecomeHealthy(now time.Time) bool {
	return s.healthyWithin > 0 && api.Before(s.status.State, swarm.TaskStateRunning) && now.Before(s.startingSince(now).Add(s.healthyWithin))
}

func (s situation) startingSince(now time.Time) time.Time {
	if s.status.State == swarm.TaskStateStarting {
		return s.status.Timestamp
	}
	return now
}

// observeStart returns the step that updates the status of a task whose container runs, but is not ready yet.
func (s situation) observeStart(now time.Time) step {
	c, was, since := s.container, s.status, s.startingSince(now)
	if c.Health == Unhealthy {
		// Report only the first output of the check. It may differ each time, and each report costs the managers a write.
		if was.Reason != nil && was.Reason.Code == api.ReasonNotHealthyYet {
			return step{at: since.Add(s.healthyWithin)}
		}
		text := "its health check has not passed yet"
		if c.HealthOutput != "" {
			text += ": " + c.HealthOutput
		}
		return s.become(swarm.TaskStateStarting, "starting", text, since).withCode(api.ReasonNotHealthyYet)
	}
	// The process ID tells a deployment that the task has started. Its health check may wait for a service that depends on it.
	lacksPID := c.HasHealthCheck && c.PID > 0 && (was.ContainerStatus == nil || was.ContainerStatus.PID == 0)
	hasOtherError := c.PortError != "" && brief(c.PortError) != was.Err
	if was.State != swarm.TaskStateStarting || was.AwaitsHooks || lacksPID || hasOtherError {
		return s.become(swarm.TaskStateStarting, "starting", c.PortError, since)
	}
	return s.observePorts()
}

// IsOverdue reports whether a running container has used up the retries of its health check, or its time to open a port.
func (c *Container) IsOverdue() bool {
	return c.Phase == Running && (c.Health == Unhealthy || c.Health != Starting && c.PortError != "")
}

// worksOnData reports whether a task that is not ready in time must go on starting, because it may be converting its data.
func (s situation) worksOnData() bool {
	return s.mayConvertData && s.container.IsOverdue() && s.container.HasWritten && api.Before(s.status.State, swarm.TaskStateRunning)
}

// observeDataWork reports once that a task works on its data. The managers end that wait.
func (s situation) observeDataWork(now time.Time) step {
	if was := s.status.Reason; was != nil && was.Code == api.ReasonWorksOnData {
		return step{}
	}
	text := cmp.Or(s.container.PortError, "its health check has not passed yet") + "; it may be converting its data"
	return s.become(swarm.TaskStateStarting, "starting", text, s.startingSince(now)).withCode(api.ReasonWorksOnData)
}
