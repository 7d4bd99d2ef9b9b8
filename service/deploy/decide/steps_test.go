package decide

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func TestWhoWaitsForCommands(t *testing.T) {
	step := func(key, context, verb string, after ...compose.Dependency) Step {
		s := &compose.Service{Key: key, Build: &compose.Build{Context: context}, After: after}
		s.Spec.Labels = map[string]string{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: key}
		s.Spec.Name = key
		return Step{Service: s, Exists: verb != "create", Changes: verb != "keep"}
	}
	for verb, want := range map[string]string{"update": "[worker new canary]", "create": "[worker canary]"} {
		web := step("web", "app", verb, compose.Dependency{Key: "needed", Condition: compose.Started})
		web.Service.Spec.Labels[api.BeforeLabel] = "migrate"
		canary := step("canary", "next", "create")
		canary.Service.Spec.Labels[api.CanaryOfLabel] = "web"
		var waiting []string
		for _, op := range waitForCommands([]Step{
			web, step("worker", "app", "update"), step("new", "app", "create"), step("needed", "app", "update"),
			step("unchanged", "app", "keep"), step("other", "other", "update"), canary,
		}) {
			if n := len(op.Service.After); n > 0 && op.Service.After[n-1] == (compose.Dependency{Key: "web", Condition: Prepared}) {
				waiting = append(waiting, op.Service.Key)
			}
		}
		if got := fmt.Sprint(waiting); got != want {
			t.Errorf("%s web: %s wait, want %s", verb, got, want)
		}
	}
}
