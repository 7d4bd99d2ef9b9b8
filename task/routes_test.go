package task

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRouteProbeIsReportedAgain(t *testing.T) {
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	local := status{TaskStatus: running, Listening: &api.Listening{Route: &api.RouteProbe{Digest: "new"}}}
	for name, c := range map[string]struct {
		known *api.Listening
		want  bool
	}{
		"the managers have it":       {local.Listening, false},
		"the report was lost":        {&api.Listening{Route: &api.RouteProbe{Digest: "old"}}, true},
		"an older leader dropped it": {&api.Listening{}, true},
	} {
		if got := lacksPortReport(&api.Task{Status: running, Listening: c.known}, local); got != c.want {
			t.Errorf("%s: reported again: %v", name, got)
		}
	}
}

// TestRouteProbeSurvivesRestart checks that a daemon that has not checked the routes yet reports no change.
func TestRouteProbeSurvivesRestart(t *testing.T) {
	saved := &api.Listening{Open: []uint16{80}, Route: &api.RouteProbe{Open: []uint16{80}}}
	s := situation{status: status{Listening: saved}, container: &Container{Listening: &api.Listening{Open: []uint16{80}}}}
	if step := s.observePorts(); step.status != nil {
		t.Errorf("new status: %+v", step.status.Listening)
	}
}
