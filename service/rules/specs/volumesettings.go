package specs

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A stored spec has the labels of its volumes as the client has sent them, so that Docker's clients read them back, and
// releases and backups contain them. But the settings among them belong to the volume, and not to the tasks.

// MountsOf returns the mounts of a spec.
func MountsOf(spec *swarm.ServiceSpec) []mount.Mount {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Mounts
	}
	return nil
}

// SameButVolumeSettings reports whether two specs differ, but only in the settings of their volumes.
func SameButVolumeSettings(a, b *swarm.ServiceSpec) bool {
	x, y := withoutVolumeSettings(*a), withoutVolumeSettings(*b)
	x.Labels, y.Labels = api.WithoutBookkeeping(x.Labels), api.WithoutBookkeeping(y.Labels)
	return !Same(MountsOf(a), MountsOf(b)) && Same(x, y)
}

// KeepVolumeSettings returns a copy of a spec whose volumes have their present settings, as far as the present spec
// mounts them in the same way.
func KeepVolumeSettings(spec swarm.ServiceSpec, present *swarm.ServiceSpec) swarm.ServiceSpec {
	return withMounts(spec, func(m mount.Mount) mount.Mount {
		for _, now := range MountsOf(present) {
			if Same(taskMount(now), taskMount(m)) {
				return now
			}
		}
		return m
	})
}

func withoutVolumeSettings(spec swarm.ServiceSpec) swarm.ServiceSpec {
	return withMounts(spec, taskMount)
}

// taskMount returns the part of a mount on which a task depends.
func taskMount(m mount.Mount) mount.Mount {
	if m.Source == "" || m.VolumeOptions == nil {
		return m
	}
	o := *m.VolumeOptions
	o.Labels = maps.Clone(o.Labels)
	maps.DeleteFunc(o.Labels, api.IsAdoptedVolumeLabel)
	// Docker's CLI adds these empty objects together with the first label.
	if d := cmp.Or(o.DriverConfig, &mount.Driver{}); d.Name == "" && len(d.Options) == 0 {
		o.DriverConfig = nil
	}
	m.VolumeOptions = &o
	if Same(o, mount.VolumeOptions{}) {
		m.VolumeOptions = nil
	}
	return m
}

func withMounts(spec swarm.ServiceSpec, change func(mount.Mount) mount.Mount) swarm.ServiceSpec {
	if len(MountsOf(&spec)) == 0 {
		return spec
	}
	c := *spec.TaskTemplate.ContainerSpec
	c.Mounts = slices.Clone(c.Mounts)
	for i, m := range c.Mounts {
		c.Mounts[i] = change(m)
	}
	spec.TaskTemplate.ContainerSpec = &c
	return spec
}
