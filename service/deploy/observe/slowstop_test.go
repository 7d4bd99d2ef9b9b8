package observe

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSlowStopWarnings(t *testing.T) {
	killed := func(slot int, container swarm.ContainerSpec) api.TaskWithReason {
		return api.TaskWithReason{
			Task:   swarm.Task{Slot: slot, Spec: swarm.TaskSpec{ContainerSpec: &container}},
			Reason: &api.Reason{Notes: []api.Note{{Code: api.ReasonStopTimeout, Text: "killed"}}},
		}
	}
	plain, withInit := swarm.ContainerSpec{}, swarm.ContainerSpec{Init: new(true)}
	for name, tt := range map[string]struct {
		now   swarm.ContainerSpec
		tasks []api.TaskWithReason
		want  string
	}{
		"no task was killed":      {plain, []api.TaskWithReason{{}}, ""},
		"each replica once":       {plain, []api.TaskWithReason{killed(1, plain), killed(2, plain)}, "init: true"},
		"the advice was given":    {plain, []api.TaskWithReason{killed(1, plain), killed(1, plain)}, ""},
		"the advice was followed": {withInit, []api.TaskWithReason{killed(1, plain)}, ""},
		"init has not helped":     {withInit, []api.TaskWithReason{killed(1, plain), killed(1, withInit)}, "stop_signal"},
	} {
		service := swarm.Service{Spec: swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &tt.now}}}
		got := slowStopWarnings(service, tt.tasks)
		if tt.want == "" && len(got) > 0 || tt.want != "" && (len(got) != 1 || !strings.Contains(got[0], tt.want)) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
