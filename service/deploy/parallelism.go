package deploy

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// defaultParallelism is how many replicas of a Compose service are replaced at the same time. It covers the usual
// services at once, and limits the additional memory that the update of a large service needs.
const defaultParallelism = 4

// setDefaultParallelism lets the replicas of a service without an update_config start together, as in Docker Compose. That
// is safe only if old tasks stay until the new ones have proved themselves, which the managers ensure for services with
// api.ComposeLabel that start first.
func setDefaultParallelism(op Operation) {
	spec := &op.service.Spec
	if !op.service.DefaultUpdate || !api.HasComposeRules(spec.Labels) || spec.Mode.Global != nil {
		return
	}
	if spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst || api.WritesMounts(spec) {
		return
	}
	spec.UpdateConfig = api.Clone(spec.UpdateConfig)
	spec.UpdateConfig.Parallelism = defaultParallelism
}
