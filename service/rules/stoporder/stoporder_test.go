package stoporder

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStages(t *testing.T) {
	after := map[string][]api.Dependency{"worker": {{Service: "migrate"}}, "migrate": {{Service: "db"}}, "db": nil}
	for services, want := range map[string]string{
		"db migrate worker": "[[worker] [migrate] [db]]",
		"cache db worker":   "[[worker] [] [cache db]]",
		"db":                "[[] [] [db]]",
	} {
		if got := fmt.Sprint(Stages(strings.Fields(services), after)); got != want {
			t.Errorf("%s: stages %s, want %s", services, got, want)
		}
	}
	cycle := map[string][]api.Dependency{"a": {{Service: "b"}}, "b": {{Service: "a"}}}
	if got := fmt.Sprint(Stages([]string{"a", "b"}, cycle)); got != "[[a b]]" {
		t.Errorf("a cycle has the stages %s", got)
	}
}

func TestStopsEarly(t *testing.T) {
	labeled := func(label string) swarm.ServiceSpec {
		return swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{label: "x"}}}
	}
	startsFirst := swarm.ServiceSpec{UpdateConfig: &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}}
	byDefault := labeled(api.DefaultOrderLabel)
	byDefault.UpdateConfig = startsFirst.UpdateConfig
	two := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}}}
	moved := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{Placement: &swarm.Placement{Constraints: []string{"node.role==worker"}}}}
	noPorts := &api.Listening{NoPorts: true}
	for name, test := range map[string]struct {
		had, next swarm.ServiceSpec
		listening *api.Listening
		want      bool
	}{
		"stop-first":                   {want: true},
		"becomes stop-first":           {had: startsFirst, want: true},
		"becomes start-first":          {next: startsFirst, listening: noPorts},
		"default order, without ports": {next: byDefault, listening: noPorts, want: true},
		"default order, with ports":    {next: byDefault, listening: &api.Listening{}},
		"default order, ports unknown": {next: byDefault},
		"has two replicas":             {had: two},
		"gets two replicas":            {next: two},
		"moves":                        {next: moved},
		"has a pre-update command":     {next: labeled(api.BeforeLabel)},
		"job":                          {next: swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}}},
		"scheduled":                    {had: labeled(api.ScheduleLabel)},
		"sidecar":                      {had: labeled(api.SidecarOfLabel)},
		"joins an anti-affinity group": {next: labeled(api.ApartLabel)},
	} {
		if got := StopsEarly(&test.had, &test.next, test.listening); got != test.want {
			t.Errorf("%s: stops early: %t", name, got)
		}
	}
}
