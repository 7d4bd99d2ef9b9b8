package docker

import (
	"maps"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// labelOwnerAddresses lists the IP addresses of the network namespace that a sidecar has joined, separated by spaces.
const labelOwnerAddresses = "com.shoal.ready.addresses"

// joinOwner puts the container of a sidecar into the namespaces of its owner's container. A sidecar that should share the
// network never gets a network of its own instead, because its traffic would bypass a VPN.
func (c *compiled) joinOwner(s *api.NodeState, a *api.Assignment, settings api.Settings) error {
	if settings.ShareableIPC {
		c.host.IpcMode = container.IPCModeShareable
	}
	if !settings.Shares.Any() {
		return nil
	}
	owner := ownerOf(s, a)
	if owner == nil {
		return refuse("its owner %s has no task on this node", settings.SidecarOf)
	}
	mode := "container:" + api.TaskName(owner.Revision.Spec.Name, owner.Task)
	if settings.Shares.PID {
		c.host.PidMode = container.PidMode(mode)
	}
	if settings.Shares.IPC {
		c.host.IpcMode = container.IpcMode(mode)
	}
	if !settings.Shares.Network {
		return nil
	}
	c.host.NetworkMode = container.NetworkMode(mode)
	if !settings.SkipPortCheck {
		c.awaitOwnerPorts(owner, a.Task)
	}
	return nil
}

func ownerOf(s *api.NodeState, a *api.Assignment) *api.Assignment {
	if a.Task.Sidecar == nil {
		return nil
	}
	return s.Tasks[a.Task.Sidecar.Owner]
}

// awaitOwnerPorts makes a sidecar without a health check ready when its owner's ports accept connections. The program
// behind those ports is often the sidecar, as with an app behind a VPN client.
func (c *compiled) awaitOwnerPorts(owner *api.Assignment, t *api.Task) {
	var addresses []string
	for _, at := range owner.Task.Networks {
		addresses = append(addresses, at.Addr.Addr().String())
	}
	maps.Copy(c.config.Labels, readyLabels(&owner.Revision.Spec, t.MustListen))
	c.config.Labels[labelOwnerAddresses] = strings.Join(addresses, " ")
}
