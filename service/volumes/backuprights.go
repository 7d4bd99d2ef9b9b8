package volumes

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/policy"
)

// WhyNoBackup returns the reason why a host path must not be backed up, or "". A backup reads the path as a read-only
// mount would, so the policies for its services apply. Requests need the admin role, which has all privileges.
func (s *Survey) WhyNoBackup(u *Use) string {
	if !u.IsHostPath() {
		return ""
	}
	spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}}}
	if len(u.Users) > 0 {
		spec = &u.Users[0].Spec
	}
	subject := policy.Subject{Stack: s.view.Stack(u.Labels[api.StackLabel]), Image: spec.TaskTemplate.ContainerSpec.Image, Spec: spec}
	reading := mountOfHostPath(u, spec)
	reading.ReadOnly = true
	for p := range s.view.Policies.All() {
		if condition := policy.RefusesMount(p, subject, reading); condition != "" {
			return fmt.Sprintf("policy %s does not allow mounting the host path %s: %s", p.Name, u.HostPath, condition)
		}
	}
	return ""
}

// mountOfHostPath returns the mount with which a spec uses a host path, or else a plain bind mount.
func mountOfHostPath(u *Use, spec *swarm.ServiceSpec) mount.Mount {
	mounts := spec.TaskTemplate.ContainerSpec.Mounts
	if i := slices.IndexFunc(mounts, func(m mount.Mount) bool { return m.Source == u.Name || m.Source == u.HostPath }); i >= 0 {
		return mounts[i]
	}
	return mount.Mount{Type: mount.TypeBind, Source: u.HostPath, Target: u.HostPath}
}
