package engine

import (
	"slices"

	"github.com/docker/docker/api/types/container"
)

// joinNamespaces checks that the containers run whose namespaces a starting container joins.
func (e *Engine) joinNamespaces(c *instance) error {
	network := c.host.NetworkMode.ConnectedContainer()
	for _, ref := range []string{network, c.host.PidMode.Container(), c.host.IpcMode.Container()} {
		if ref == "" {
			continue
		}
		owner, err := e.findContainer(ref)
		switch {
		case err != nil:
			return internalError("%v", err)
		case owner.process == nil:
			return conflict("cannot join a namespace of the container %s, which is not running", owner.name)
		case ref == c.host.IpcMode.Container() && owner.host.IpcMode != container.IPCModeShareable:
			return invalid("the IPC namespace of the container %s is not shareable", owner.name)
		case ref == network:
			c.networkPID = owner.process.pid
		}
	}
	return nil
}

// listensIn reports whether any application accepts connections on a port in the network namespace of a container.
func (e *Engine) listensIn(owner Container, port uint16) bool {
	listens := func(c Container) bool { return c.Serving && c.App.Port == port }
	if listens(owner) {
		return true
	}
	e.mu.Lock()
	defer e.unlock()
	return slices.ContainsFunc(e.containers, func(c *instance) bool { return c.networkPID == owner.PID && listens(c.snapshot()) })
}
