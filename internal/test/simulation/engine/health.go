package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
)

// These are Docker's defaults and limits for health checks.
const (
	defaultHealthInterval = 30 * time.Second
	defaultStartInterval  = 5 * time.Second
	defaultHealthRetries  = 3
	keptHealthResults     = 5
)

// mergeHealthcheck fills the fields that a container's health check leaves empty from its image's health check.
func mergeHealthcheck(own, image *container.HealthConfig) *container.HealthConfig {
	if own == nil || image == nil {
		return cmp.Or(own, image)
	}
	if len(own.Test) == 0 {
		own.Test = image.Test
	}
	own.Interval = cmp.Or(own.Interval, image.Interval)
	own.Timeout = cmp.Or(own.Timeout, image.Timeout)
	own.StartPeriod = cmp.Or(own.StartPeriod, image.StartPeriod)
	own.StartInterval = cmp.Or(own.StartInterval, image.StartInterval)
	own.Retries = cmp.Or(own.Retries, image.Retries)
	return own
}

func (e *Engine) startHealthChecks(c *instance) {
	check := c.config.Healthcheck
	if check == nil || len(check.Test) < 2 { // The test {"NONE"} turns the health check off.
		return
	}
	c.health = &container.Health{Status: container.Starting}
	e.scheduleHealthCheck(c)
}

// stopHealthChecks marks a container as unhealthy without an event, as Docker does when it exits or is paused.
func (c *instance) stopHealthChecks() {
	if c.health != nil {
		c.health.Status = container.Unhealthy
	}
}

func (c *instance) inStartPeriod() bool {
	return c.health.Status == container.Starting && time.Since(c.started) < c.config.Healthcheck.StartPeriod
}

func (e *Engine) scheduleHealthCheck(c *instance) {
	check := c.config.Healthcheck
	interval := cmp.Or(check.Interval, defaultHealthInterval)
	if c.inStartPeriod() {
		interval = cmp.Or(check.StartInterval, defaultStartInterval)
	}
	// The interval begins when the previous check has ended, and a check takes some time.
	e.after(c, interval+e.vary(e.cfg.Latency/2), func() {
		if e.unhung == nil { // It is the engine that runs health checks.
			e.checkHealth(c)
		}
		e.scheduleHealthCheck(c)
	})
}

func (e *Engine) checkHealth(c *instance) {
	result := c.healthResult()
	result.Start = time.Now()
	result.End = result.Start
	health := c.health
	health.Log = append(health.Log[max(0, len(health.Log)+1-keptHealthResults):], result)
	before := health.Status
	switch {
	case result.ExitCode == 0:
		health.FailingStreak = 0
		health.Status = container.Healthy
	case !c.inStartPeriod():
		health.FailingStreak++
		if health.FailingStreak >= cmp.Or(c.config.Healthcheck.Retries, defaultHealthRetries) {
			health.Status = container.Unhealthy
		}
	}
	if health.Status != before {
		e.publishContainer(c, events.ActionHealthStatus+events.Action(": "+health.Status), nil)
	}
}

// isHealthCheck reports whether a command is that of the container's health check, with or without a shell.
func (c *instance) isHealthCheck(command []string) bool {
	if c.health == nil {
		return false
	}
	check := c.config.Healthcheck.Test[1:]
	return len(command) >= len(check) && slices.Equal(command[len(command)-len(check):], check)
}

// healthResult runs a health check. It passes if the application is up, unless its command always fails, as "false" does.
func (c *instance) healthResult() *container.HealthcheckResult {
	p := c.process
	switch {
	case p.cgroup.frozen():
		return &container.HealthcheckResult{ExitCode: -1, Output: frozenExecError}
	case !p.ready || p.stopping || c.app.Kind == Deaf:
		return &container.HealthcheckResult{ExitCode: 1, Output: "connection refused\n"}
	}
	result := runCommand(c.config.Healthcheck.Test[1:])
	return &container.HealthcheckResult{ExitCode: result.code, Output: result.output}
}
