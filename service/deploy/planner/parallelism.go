package planner

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// setDefaultParallelism lets the replicas of a service without an update_config start together, as in Docker Compose. That
// is safe only if old tasks stay until the new ones have proved themselves, which the managers ensure for services with
// api.ComposeLabel that start first.
func setDefaultParallelism(op Operation) {
	spec := &op.Service.Spec
	if !op.Service.DefaultUpdate || !api.HasComposeRules(spec.Labels) || spec.Mode.Global != nil {
		return
	}
	if spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst || api.WritesMounts(spec) || mayNeedRoom(spec) {
		return
	}
	spec.UpdateConfig = api.Clone(spec.UpdateConfig)
	spec.UpdateConfig.Parallelism = api.ComposeParallelism
}

// mayNeedRoom reports whether a new task may fit on a node only after an old task has stopped. If all replicas were
// replaced at the same time, the last old task would then stop before a new task has run for the monitor period.
func mayNeedRoom(spec *swarm.ServiceSpec) bool {
	if p := spec.TaskTemplate.Placement; p != nil && p.MaxReplicas > 0 {
		return true
	}
	if spec.TaskTemplate.Resources == nil || spec.TaskTemplate.Resources.Reservations == nil {
		return false
	}
	reserved := spec.TaskTemplate.Resources.Reservations
	return reserved.NanoCPUs > 0 || reserved.MemoryBytes > 0 || len(reserved.GenericResources) > 0
}
