package engine

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/docker/docker/api/types/events"
)

func (e *Engine) startContainer(r *call, c *instance) (any, error) { return nil, e.start(r.life, c) }

func (e *Engine) start(ctx context.Context, c *instance) error {
	switch {
	case c.process != nil && c.process.paused:
		return conflict("cannot start a paused container, try unpause instead")
	case c.process != nil:
		return notModified()
	case c.removing || c.removed:
		return conflict("container is marked for removal and cannot be started")
	}
	if err := e.checkHostConfig(c.host); err != nil {
		return err
	}
	c.starting = true
	err := e.work(ctx, 4)
	c.starting = false
	c.notify()
	if err != nil {
		return err
	}
	p, err := e.prepare(c)
	if err != nil {
		e.releaseNetworks(c)
		c.startError = err.Error()
		c.exitCode = startFailureCode(err)
		e.removeIfAutomatic(c)
		return err
	}
	c.process = p
	c.started = time.Now()
	c.exitCode = 0
	c.startError = ""
	e.startHealthChecks(c)
	e.publishContainer(c, events.ActionStart, nil)
	e.emit(Event{Kind: Started, Container: c.snapshot()})
	e.runApp(c)
	return nil
}

// prepare sets up the networks, the mounts and the process of a container.
func (e *Engine) prepare(c *instance) (*process, error) {
	if err := e.joinNamespaces(c); err != nil {
		return nil, err
	}
	if err := e.joinNetworks(c); err != nil {
		return nil, err
	}
	if err := e.mountAll(c); err != nil {
		return nil, err
	}
	for _, device := range c.host.Devices {
		if _, err := os.Stat(device.PathOnHost); err != nil && !c.host.Privileged {
			return nil, internalError("error gathering device information while adding custom device %q: no such file or directory", device.PathOnHost)
		}
	}
	if len(c.host.DeviceRequests) > 0 {
		return nil, internalError(`could not select device driver "" with capabilities: [[gpu]]`)
	}
	if user, _, _ := strings.Cut(c.config.User, ":"); !userExists(user) {
		return nil, internalError("unable to find user %s: no matching entries in passwd file", user)
	}
	if err := e.checkDiskSpace(c); err != nil {
		return nil, err
	}
	if program := c.command()[0]; !fileExists(program) {
		return nil, runcError("error during container init: exec: %q: executable file not found in $PATH", program)
	}
	return e.newProcess(c)
}

// runcError returns an error of runc with the prefixes that containerd and Docker add.
func runcError(format string, args ...any) error {
	const prefix = "failed to create task for container: failed to create shim task: OCI runtime create failed: " +
		"runc create failed: unable to start container process: "
	return invalid(prefix+format+": unknown", args...)
}

// startFailureCode returns the exit code that Docker records for a container that it could not start.
func startFailureCode(err error) int {
	if strings.Contains(err.Error(), "executable file not found") {
		return 127
	}
	return 128
}

func (e *Engine) pauseContainer(_ *call, c *instance) (any, error) {
	if c.process == nil {
		return nil, conflict("container %s is not running", c.id)
	}
	if c.process.paused {
		return nil, conflict("container %s is already paused", c.id)
	}
	c.process.paused = true
	c.stopHealthChecks()
	e.publishContainer(c, events.ActionPause, nil)
	return nil, nil
}

func (e *Engine) unpauseContainer(_ *call, c *instance) (any, error) {
	if c.process == nil || !c.process.paused {
		return nil, internalError("Container %s is not paused", c.id)
	}
	e.publishContainer(c, events.ActionUnPause, nil)
	e.resume(c)
	return nil, nil
}
