package docker

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/task"
)

// observed converts the engine's inspect response to a task.Container.
func observed(in *container.InspectResponse) *task.Container {
	c := &task.Container{ID: in.ID, Writes: writtenVolumes(in.Mounts), ImageVolumes: imageVolumes(in)}
	c.Volumes = volumesByPath(in.Mounts)
	if in.Config != nil {
		c.TaskID, c.StopSignal = in.Config.Labels[labelTaskID], in.Config.StopSignal
		if seconds := in.Config.StopTimeout; seconds != nil {
			c.StopGrace = time.Duration(*seconds) * time.Second
		}
	}
	st := in.State
	if st == nil {
		return c
	}
	c.Phase = phase(st.Status)
	c.PID, c.ExitCode, c.OOMKilled, c.Error = st.Pid, st.ExitCode, st.OOMKilled, oneLine(st.Error)
	if at, err := time.Parse(time.RFC3339Nano, st.StartedAt); err == nil && at.Year() > 1 {
		c.StartedAt = at
	}
	if at, err := time.Parse(time.RFC3339Nano, st.FinishedAt); err == nil && at.Year() > 1 {
		c.FinishedAt = at
	}
	if st.Health != nil {
		c.HasHealthCheck = health(st.Health.Status) != task.NoHealth
		c.Health = health(st.Health.Status)
		if c.Health == task.Unhealthy && lastCheckFrozen(st.Health.Log) {
			c.Health = task.Starting // the container's health is unknown until the next health check
		}
	}
	c.Ports, c.Exposed = hostPorts(in), exposedPort(in.Config)
	return c
}

// phase converts the engine's container state to a task.Phase.
func phase(state container.ContainerState) task.Phase {
	switch state {
	case container.StateCreated:
		return task.Created
	case container.StateRunning, container.StatePaused, container.StateRestarting:
		return task.Running
	}
	return task.Exited // includes containers that are being removed
}

func health(status container.HealthStatus) task.Health {
	switch status {
	case container.Starting:
		return task.Starting
	case container.Healthy:
		return task.Healthy
	case container.Unhealthy:
		return task.Unhealthy
	}
	return task.NoHealth
}

// maxHealthOutputBytes is the maximum number of bytes of health check output that is included in a task's error. The
// error is shown in a single table row.
const maxHealthOutputBytes = 200

// notRun is the prefix of a health check's output when the engine could not start the check, for example
// because the engine was already killing the container as unhealthy.
const notRun = "OCI runtime exec failed"

// lastCheckFrozen reports whether the last health check could not run because the container was paused, for
// example while its volume was being copied. It matches the error text of runc.
func lastCheckFrozen(log []*container.HealthcheckResult) bool {
	if len(log) == 0 || log[len(log)-1] == nil {
		return false
	}
	last := log[len(log)-1].Output
	return strings.HasPrefix(last, notRun) && strings.Contains(last, "paused container")
}

// lastHealthOutput returns the last output line of the last failed health check. Most programs state the
// problem in their last line. The filter gets the whole output, because a part of a secret is harder to recognize.
func lastHealthOutput(log []*container.HealthcheckResult, filter outputFilter) (text string) {
	for _, run := range slices.Backward(log) {
		switch {
		case run == nil || run.ExitCode == 0:
		case checkHasRun(run):
			return lastLine(filter(run.Output))
		case text == "":
			text = lastLine(filter(run.Output))
		}
	}
	return text
}

// checkHasRun reports whether the engine could start a health check. The engine records the exit code -1 both for a
// timeout and for its own errors, whose text depends on the versions of containerd and runc.
func checkHasRun(run *container.HealthcheckResult) bool {
	if run.ExitCode == -1 {
		return strings.HasPrefix(run.Output, "Health check exceeded timeout")
	}
	return !strings.HasPrefix(run.Output, notRun)
}

func lastLine(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	text := strings.Join(strings.Fields(lines[len(lines)-1]), " ")
	if len(text) > maxHealthOutputBytes {
		text = text[:maxHealthOutputBytes] + "..."
	}
	return strings.ToValidUTF8(text, "")
}

// listedHealth parses a container's health from the status text that docker ps shows, such as "Up 2 minutes
// (healthy)". The engine's container list has no other field with the health.
func listedHealth(status string) task.Health {
	switch {
	case strings.HasSuffix(status, "(health: starting)"):
		return task.Starting
	case strings.HasSuffix(status, "(healthy)"):
		return task.Healthy
	case strings.HasSuffix(status, "(unhealthy)"):
		return task.Unhealthy
	}
	return task.NoHealth
}

// hostPorts returns the ports that a running container publishes on the host. The
// engine lists a port twice if it serves both IPv4 and IPv6.
func hostPorts(in *container.InspectResponse) []swarm.PortConfig {
	if in.State == nil || !in.State.Running || in.HostConfig == nil {
		return nil
	}
	bound := nat.PortMap{}
	for p, wanted := range in.HostConfig.PortBindings {
		bound[p] = wanted
		if in.NetworkSettings != nil && len(in.NetworkSettings.Ports[p]) > 0 {
			bound[p] = in.NetworkSettings.Ports[p] // the engine may have chosen the port
		}
	}
	return portConfigs(bound)
}
