package decide

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestFailedFirstTask(t *testing.T) {
	for name, c := range map[string]struct {
		edit                    func(*compose.Stack)
		wroteNothing, isEarlier bool
		fails, warns            bool
	}{
		"a database":          {fails: true},
		"nothing was written": {wroteNothing: true},
		"the next deployment": {isEarlier: true, warns: true},
		"a Swarm stack":       {edit: func(s *compose.Stack) { s.Semantics = compose.SwarmSemantics }},
		"a restart policy":    {fails: true, edit: func(s *compose.Stack) { s.Services[0].DefaultRestart = false }},
		"a restart policy, and a client": {fails: true, edit: func(s *compose.Stack) {
			s.Services[0].DefaultRestart = false
			s.Services = append(s.Services, compose.Service{Key: "web", Spec: specWith("web:1"), After: []compose.Dependency{{Key: "db"}}})
		}},
		"restarts until another service runs": {warns: true, edit: func(s *compose.Stack) {
			s.Services[0].DefaultRestart = false
			s.Services = append(s.Services, compose.Service{Key: "other", Spec: specWith("other:1")})
		}},
		"restarts, and is only created before another service": {warns: true, edit: func(s *compose.Stack) {
			s.Services[0].DefaultRestart = false
			after := []compose.Dependency{{Key: "db", Condition: compose.Applied}}
			s.Services = append(s.Services, compose.Service{Key: "web", Spec: specWith("web:1"), After: after})
		}},
		"a dependency is not ready": {warns: true, edit: func(s *compose.Stack) {
			s.Services[0].After = []compose.Dependency{{Key: "other", Condition: compose.Started}}
		}},
		"another writer": {warns: true, edit: func(s *compose.Stack) {
			s.Services = append(s.Services, compose.Service{Key: "other", Spec: s.Services[0].Spec})
		}},
	} {
		db := compose.Service{Key: "db", DefaultRestart: true}
		db.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Source: "data"}}}
		stack := &compose.Stack{Semantics: compose.ComposeSemantics, Services: []compose.Service{db}}
		if c.edit != nil {
			c.edit(stack)
		}
		o := health.Observation{Tasks: []swarm.Task{{ID: "first", Status: swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "exit"}}}}
		if !c.wroteNothing {
			o.TaskReasons = map[string]*api.Reason{"first": {NewData: []string{"data"}}}
		}
		f := NewFollower(&stack.Services[0], "", health.Change{Changed: true})
		f.Result, f.Converged = health.Succeeded, true
		warnings := f.CheckNewData(stack, o, map[string]bool{"first": c.isEarlier})
		if (f.Result == health.Failed) != c.fails || f.Converged == c.fails || (len(warnings) > 0) != c.warns {
			t.Errorf("%s: %+v, warnings %q", name, f.Rollout, warnings)
		}
		if c.fails && !strings.Contains(f.nextStep, "shoal volume rm data") {
			t.Errorf("%s: the next step is %q", name, f.nextStep)
		}
	}
}

func specWith(image string) swarm.ServiceSpec {
	return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
}
