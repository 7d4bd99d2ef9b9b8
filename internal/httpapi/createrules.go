package httpapi

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
)

// This file has the rules that translate container create requests between Docker API versions; see the
// changes table.

// createRule translates a container create request between API versions. It can rely on all parts of the
// request being non-nil.
type createRule func(*translation, *container.CreateRequest) (changed bool, err error)

func onCreate(rules ...createRule) rule {
	return onBody(func(t *translation, c *container.CreateRequest) (changed bool, err error) {
		if c.Config == nil {
			return false, nil // Docker Engine rejects a request without a config itself.
		}
		if c.HostConfig == nil {
			c.HostConfig = &container.HostConfig{}
		}
		if c.NetworkingConfig == nil {
			c.NetworkingConfig = &network.NetworkingConfig{}
		}
		maps.DeleteFunc(c.NetworkingConfig.EndpointsConfig, func(_ string, s *network.EndpointSettings) bool { return s == nil })
		for _, apply := range rules {
			did, err := apply(t, c)
			if err != nil {
				return false, err
			}
			changed = changed || did
		}
		return changed, nil
	})
}

func keepContainer(_ *translation, c *container.CreateRequest) (bool, error) {
	was := c.HostConfig.AutoRemove
	c.HostConfig.AutoRemove = false
	return was, nil
}

func shareIPC(_ *translation, c *container.CreateRequest) (bool, error) {
	if !c.HostConfig.IpcMode.IsEmpty() {
		return false, nil
	}
	c.HostConfig.IpcMode = container.IPCModeShareable
	return true, nil
}

func dropKernelMemory(_ *translation, c *container.CreateRequest) (bool, error) {
	was := c.HostConfig.KernelMemory
	c.HostConfig.KernelMemory = 0
	return was != 0, nil
}

func dropUpdatedKernelMemory(_ *translation, c *container.UpdateConfig) (bool, error) {
	was := c.KernelMemory
	c.KernelMemory = 0
	return was != 0, nil
}

func dropStrayOptions(_ *translation, c *container.CreateRequest) (changed bool, err error) {
	for i := range c.HostConfig.Mounts {
		m := &c.HostConfig.Mounts[i]
		if m.VolumeOptions != nil && m.Type != mount.TypeVolume {
			m.VolumeOptions, changed = nil, true
		}
		if m.TmpfsOptions != nil && m.Type != mount.TypeTmpfs {
			m.TmpfsOptions, changed = nil, true
		}
		if m.BindOptions != nil && m.Type != mount.TypeBind {
			m.BindOptions, changed = nil, true
		}
	}
	return changed, nil
}

// bindAsBefore makes a read-only bind mount non-recursive, as it was before API 1.44.
func bindAsBefore(_ *translation, c *container.CreateRequest) (changed bool, err error) {
	for i := range c.HostConfig.Mounts {
		m := &c.HostConfig.Mounts[i]
		if m.Type != mount.TypeBind || !m.ReadOnly {
			continue
		}
		if m.BindOptions == nil {
			m.BindOptions = &mount.BindOptions{}
		}
		m.BindOptions.ReadOnlyNonRecursive, changed = true, true
	}
	return changed, nil
}

// refuseIf returns a rule that rejects an option which the engine would ignore.
func refuseIf[T any](option string, used func(*T) bool) func(*translation, *T) (bool, error) {
	return func(t *translation, body *T) (bool, error) {
		if used(body) {
			return false, t.refuse(option)
		}
		return false, nil
	}
}

func annotated(c *container.CreateRequest) bool { return len(c.HostConfig.Annotations) > 0 }

func createSetsStartInterval(c *container.CreateRequest) bool {
	return configSetsStartInterval(c.Config)
}

func configSetsStartInterval(c *container.Config) bool {
	return c.Healthcheck != nil && c.Healthcheck.StartInterval != 0
}

// limitsDevices reports whether an update limits block devices. An empty list removes the limits.
func limitsDevices(c *container.UpdateConfig) bool {
	return c.BlkioWeightDevice != nil || c.BlkioDeviceReadBps != nil || c.BlkioDeviceWriteBps != nil ||
		c.BlkioDeviceReadIOps != nil || c.BlkioDeviceWriteIOps != nil
}

// umask has the Umask field of a container create request, which is missing from Docker's older Go types.
type umask struct {
	HostConfig struct{ Umask json.RawMessage }
}

func setsUmask(c *umask) bool {
	return len(c.HostConfig.Umask) > 0 && string(c.HostConfig.Umask) != "null"
}

func anyMount(used func(mount.Mount) bool) func(*container.CreateRequest) bool {
	return func(c *container.CreateRequest) bool { return slices.ContainsFunc(c.HostConfig.Mounts, used) }
}

func forcedReadOnly(m mount.Mount) bool {
	return m.BindOptions != nil && m.BindOptions.ReadOnlyForceRecursive
}

func ofSubpath(m mount.Mount) bool { return m.VolumeOptions != nil && m.VolumeOptions.Subpath != "" }

func withOptions(m mount.Mount) bool { return m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0 }
func ofImage(m mount.Mount) bool     { return m.Type == mount.TypeImage }
