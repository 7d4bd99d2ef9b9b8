package decide

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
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

func TestScopeOfRevert(t *testing.T) {
	spec := func(name, image string) swarm.ServiceSpec {
		s := specWith(image)
		s.Name = name
		if name == "db" {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}}
		}
		return s
	}
	for newTasks, want := range map[swarm.TaskState]string{
		swarm.TaskStateRejected: "restored [db web], removed [added], untouched [other]",
		swarm.TaskStateFailed:   "restored [web], removed [], untouched [added db other]",
	} {
		revert := Revert{
			DeploymentID: "d1",
			Checkpoint:   &Checkpoint{Deployment: Start{Changing: []string{"service added", "service db", "service web"}}},
			After:        map[string][]api.Dependency{"db": {{Service: "added"}}},
			Whole:        api.Rollback{Remove: []string{"added"}},
			Observed:     map[string]health.Observation{},
		}
		for _, name := range []string{"db", "other", "web"} {
			revert.Whole.Services = append(revert.Whole.Services, api.RollbackService{Spec: spec(name, "old"), Changes: true})
		}
		for _, name := range []string{"added", "db", "other", "web"} {
			service := swarm.Service{Spec: spec(name, "new")}
			task := swarm.Task{Spec: service.Spec.TaskTemplate, Status: swarm.TaskStatus{State: newTasks}}
			revert.Services = append(revert.Services, api.ServiceWithReason{Service: service})
			revert.Observed[name] = health.Observation{Service: service, Tasks: []swarm.Task{task}}
		}
		scope := revert.Scope()
		var restored []string
		for _, s := range scope.Services {
			restored = append(restored, s.Spec.Name)
		}
		if got := fmt.Sprintf("restored %v, removed %v, untouched %v", restored, scope.Remove, scope.Untouched); got != want {
			t.Errorf("the new tasks are %s: got %q, want %q", newTasks, got, want)
		}
	}
}
