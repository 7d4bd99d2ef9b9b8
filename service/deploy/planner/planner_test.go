package planner

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestPlanSeesTemplateDriver(t *testing.T) {
	golang := &swarm.Driver{Name: "golang"}
	for name, c := range map[string]struct {
		existing, wanted *swarm.Driver
		action           string
	}{
		"added":   {nil, golang, Replace},
		"removed": {golang, nil, Replace},
		"kept":    {golang, golang, Unchanged},
		"none":    {nil, &swarm.Driver{}, Unchanged},
	} {
		stack := &compose.Stack{Configs: []swarm.ConfigSpec{{Templating: c.wanted}}}
		p := &planner{stack: stack, result: &Plan{}}
		p.state.Configs = []swarm.Config{{Spec: swarm.ConfigSpec{Templating: c.existing}}}
		p.planConfigs()
		if got := p.result.Changes[0].Action; got != c.action {
			t.Errorf("%s: the action is %q, want %q", name, got, c.action)
		}
	}
}

func TestPlanRetriesOnlyTheSameUpdate(t *testing.T) {
	var failed health.Update
	failed.State, failed.Reason.OldTaskKept = swarm.UpdateStatePaused, true
	spec := func(image string) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	for image, notes := range map[string]int{"web:broken": 1, "web:1": 0} {
		var c api.PlannedChange
		Compare(&c, spec("web:broken"), spec(image), failed, nil)
		if c.Action != Replace || len(c.Notes) != notes {
			t.Errorf("%s: the action is %q, with the notes %q", image, c.Action, c.Notes)
		}
	}
}
