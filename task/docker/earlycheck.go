package docker

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// These are the engine's defaults for a health check.
const (
	defaultCheckInterval = 30 * time.Second
	defaultCheckTimeout  = 30 * time.Second
	defaultCheckRetries  = 3
)

// minEarlyPause is the shortest time between two early health checks. Each check starts a process.
const minEarlyPause = 100 * time.Millisecond

// earlyCheck runs a container's health check until the engine has a result, because the engine's first check comes a whole
// interval after the start. Failures count only after the check has passed once.
type earlyCheck struct {
	started time.Time
	// startInterval is the pause that the user has chosen for the time before the first success, or 0.
	startInterval time.Duration
	interval      time.Duration
	retries       int
	// isListening reports whether the container has opened one of its ports. It is nil if the check need not wait for that.
	isListening func() bool
	passes      func(ctx context.Context) bool

	hasPassed bool
	failures  int
}

// earlyCheckOf returns the early health check of a container, or nil if the engine's result is used as it is.
func (p *probes) earlyCheckOf(c *client.Client, in *container.InspectResponse, started time.Time) *earlyCheck {
	config, command := in.Config.Healthcheck, healthCommand(in.Config)
	if command == nil || in.State.Health.Status != container.Starting {
		return nil
	}
	if config.StartInterval > 0 && config.StartPeriod > 0 {
		return nil // The engine checks as early as the user wants.
	}
	id, timeout := in.ID, cmp.Or(config.Timeout, defaultCheckTimeout)
	emulated, _ := time.ParseDuration(in.Config.Labels[labelStartInterval]) // Most containers have no such label.
	check := &earlyCheck{
		started:       started,
		startInterval: cmp.Or(emulated, config.StartInterval),
		interval:      cmp.Or(config.Interval, defaultCheckInterval),
		retries:       cmp.Or(config.Retries, defaultCheckRetries),
		passes:        func(ctx context.Context) bool { return runHealthCheck(ctx, c, id, command, timeout) },
	}
	// On their first start, the images of PostgreSQL, MySQL and MongoDB run a temporary server that passes the usual checks.
	// That server accepts no connections from outside the container.
	if ports := servedPorts(in.Config); len(ports) > 0 && check.startInterval == 0 {
		pid := in.State.Pid
		check.isListening = func() bool {
			sockets, _ := p.sockets.listeners(pid, "tcp") // After an error, the engine's check decides.
			return slices.ContainsFunc(sockets, func(s netip.AddrPort) bool {
				return isReachable(s.Addr().Unmap()) && slices.Contains(ports, s.Port())
			})
		}
	}
	return check
}

// healthCommand returns the command of a container's health check, or nil. The engine has merged the image's check into config.
func healthCommand(config *container.Config) []string {
	if config.Healthcheck == nil || len(config.Healthcheck.Test) < 2 {
		return nil
	}
	kind, command := config.Healthcheck.Test[0], config.Healthcheck.Test[1:]
	switch {
	case kind == "CMD":
		return command
	case kind != "CMD-SHELL":
		return nil
	case len(config.Shell) > 0:
		return slices.Concat(config.Shell, command)
	}
	return slices.Concat([]string{"/bin/sh", "-c"}, command)
}

// servedPorts returns the TCP ports that a container exposes, and those that the clients of its service use.
func servedPorts(config *container.Config) []uint16 {
	ports := labelledPorts(config, labelReadyPorts)
	for port := range config.ExposedPorts {
		if port.Proto() == "tcp" {
			ports = append(ports, uint16(port.Int()))
		}
	}
	return ports
}

// look implements condition.
func (h *earlyCheck) look(ctx context.Context) (f finding, final bool) {
	if h.isListening != nil {
		if !h.isListening() {
			return finding{health: task.Starting}, false
		}
		h.isListening = nil
	}
	if h.passes(ctx) {
		h.hasPassed = true
		h.failures = 0
		return finding{health: task.Healthy}, false
	}
	if !h.hasPassed {
		return finding{health: task.Starting}, false
	}
	// The engine has not seen the success, so it would ignore these failures for the whole start period.
	h.failures++
	if h.failures >= h.retries {
		return finding{health: task.Unhealthy}, true
	}
	return finding{health: task.Healthy}, false
}

// pause implements condition.
func (h *earlyCheck) pause() time.Duration {
	age := time.Since(h.started)
	switch {
	case h.hasPassed:
		return h.interval
	case h.startInterval > 0:
		return h.startInterval
	case h.isListening != nil:
		return min(max(age/20, probeMin), probeMax)
	}
	return min(max(age/8, minEarlyPause), probeMax)
}

// runHealthCheck runs a health check command in a container once, and reports whether it succeeded in time. The engine cannot
// end such a command, so runHealthCheck waits for it even after the timeout. Commands that hang would pile up otherwise.
func runHealthCheck(ctx context.Context, c *client.Client, id string, command []string, timeout time.Duration) bool {
	made, err := c.ContainerExecCreate(ctx, id, container.ExecOptions{Cmd: command})
	if err != nil || c.ContainerExecStart(ctx, made.ID, container.ExecStartOptions{Detach: true}) != nil {
		return false
	}
	began := time.Now()
	for {
		in, err := c.ContainerExecInspect(ctx, made.ID)
		took := time.Since(began)
		if err != nil || !in.Running {
			return err == nil && in.ExitCode == 0 && took <= timeout
		}
		if !notify.Sleep(ctx, min(max(took/10, probeMin), probeMax)) {
			return false
		}
	}
}
