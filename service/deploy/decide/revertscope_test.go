package decide

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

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
		swarm.TaskStateFailed:   "restored [db web], removed [added], untouched [other]",
		swarm.TaskStateRunning:  "restored [web], removed [], untouched [added db other]",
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
