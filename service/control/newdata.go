package control

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// OtherVersions returns the IDs of the other versions of a secret or config.
func OtherVersions(v *store.View, f *api.File) map[string]bool {
	ids := map[string]bool{}
	for o := range v.Files(f.Of).By(store.ByVersion, f.Spec.Name) {
		ids[o.ID] = o.ID != f.ID
	}
	return ids
}

// Repoint changes a container spec's references to other versions of a secret or config so that they refer to
// the given version. The spec is a shallow copy that shares data with the stored spec, so the references are
// replaced instead of modified in place.
func Repoint(c *swarm.ContainerSpec, to *api.File, ids map[string]bool) {
	if to.Of == api.KindSecret {
		c.Secrets = slices.Clone(c.Secrets)
		for i, r := range c.Secrets {
			if ids[r.SecretID] {
				c.Secrets[i] = &swarm.SecretReference{File: r.File, SecretID: to.ID, SecretName: to.Spec.Name}
			}
		}
		return
	}
	c.Configs = slices.Clone(c.Configs)
	for i, r := range c.Configs {
		if ids[r.ConfigID] {
			c.Configs[i] = &swarm.ConfigReference{File: r.File, Runtime: r.Runtime, ConfigID: to.ID, ConfigName: to.Spec.Name}
		}
	}
}
