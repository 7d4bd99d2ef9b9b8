package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

func TestRollbackOfAnEarlierDeploymentDoesNotCount(t *testing.T) {
	rollouts := api.Rollouts{{Release: "yesterday", Result: api.RolloutRolledBack}, {Kind: api.RolloutRollback, Result: api.RolloutSucceeded}}
	if !hasFallenBack(rollouts, "yesterday") || hasFallenBack(rollouts, "today") {
		t.Error("the rollback must count only for the deployment whose update has failed")
	}
}

func TestServiceFollowsTheRollbackOfTheWritersOfAllItsData(t *testing.T) {
	writer := func(name string, volumes ...string) swarm.ServiceSpec {
		container := &swarm.ContainerSpec{Image: "app:1"}
		for _, v := range volumes {
			container.Mounts = append(container.Mounts, mount.Mount{Type: mount.TypeVolume, Source: v, Target: "/" + v})
		}
		return swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}, TaskTemplate: swarm.TaskSpec{ContainerSpec: container}}
	}
	rolledBack := []swarm.ServiceSpec{writer("web", "media")}
	if !sharesAllData(new(writer("worker", "media")), rolledBack) {
		t.Error("the worker is held back, although the earlier release already runs on its data")
	}
	if sharesAllData(new(writer("indexer", "media", "index")), rolledBack) {
		t.Error("a service with data of its own would be downgraded")
	}
}
