package docker

import (
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// setNamespaces applies the service settings that select a container's Linux namespaces. The managers have already
// checked that these settings are allowed.
func (c *compiled) setNamespaces(s api.Settings) error {
	for _, name := range s.HostNamespaces {
		switch name {
		case "cgroup":
			c.host.CgroupnsMode = "host"
		case "ipc":
			c.host.IpcMode = "host"
		case "pid":
			c.host.PidMode = "host"
		case "user":
			c.host.UsernsMode = "host"
		case "uts":
			c.host.UTSMode = "host"
		}
	}
	if !s.NoNetwork {
		return nil
	}
	if len(c.networks) > 0 {
		return refuse("label %s=none: the task cannot be attached to network %s", api.NetworkModeLabel, c.networks[0].name)
	}
	c.host.NetworkMode = network.NetworkNone
	return nil
}
