package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"shoal/cluster/api"
)

// bindSources excludes nodes that would reject a task because they cannot create the missing source of a bind mount.
type bindSources struct{}

func (bindSources) accepts(n *node) bool {
	// Since the release that added FeatureNamespaces, nodes create the source with any engine.
	engine := n.Description.Engine.EngineVersion
	return slices.Contains(n.Features, api.FeatureNamespaces) || engine == "" || !versions.LessThan(engine, "23")
}

func (bindSources) refusal(r refused) string {
	return "shoal is too old to create the source of a bind mount" + r.on() + ": upgrade it, or set create_host_path to false"
}

// createsBindSources reports whether a spec asks the node to create the missing source of a bind mount.
func createsBindSources(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.BindOptions != nil && m.BindOptions.CreateMountpoint })
}
