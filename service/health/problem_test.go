package health_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestProblemOf(t *testing.T) {
	for name, c := range map[string]struct {
		condition        api.Condition
		running, desired uint64
		mode             string
		update           swarm.UpdateState
		want             api.ServiceProblemState
	}{
		"running":               {condition: api.Healthy, running: 2, desired: 2},
		"with a warning":        {condition: api.Warned, running: 1, desired: 1},
		"asleep or scaled to 0": {condition: api.Healthy},
		"stopped":               {condition: api.Stopped, desired: 1, update: swarm.UpdateStatePaused},
		"completed job":         {condition: api.Healthy, desired: 1, mode: "replicated-job"},
		"starting job":          {condition: api.Updating, desired: 1, mode: "global-job"},
		"failed job":            {condition: api.Failing, desired: 1, mode: "replicated-job", want: api.ServiceUnhealthy},
		"crashing":              {condition: api.Failing, desired: 1, want: api.ServiceDown},
		"without a node":        {condition: api.Waiting, desired: 1, want: api.ServiceDown},
		"one of two":            {condition: api.Failing, running: 1, desired: 2, want: api.ServiceUnhealthy},
		"paused":                {condition: api.Waiting, running: 1, desired: 1, update: swarm.UpdateStatePaused, want: api.ServiceUpdatePaused},
		"updating":              {condition: api.Updating, running: 1, desired: 1, update: swarm.UpdateStateUpdating, want: api.ServiceUpdating},
		"starting":              {condition: api.Updating, desired: 1, want: api.ServiceStarting},
	} {
		o := api.ServiceOverview{Condition: c.condition, Running: c.running, Desired: c.desired, Mode: c.mode}
		got, has := health.ProblemOf(o, health.NewUpdate(&swarm.UpdateStatus{State: c.update}, nil))
		if got.State != c.want || has != (c.want != "") {
			t.Errorf("%s: got %q, want %q", name, got.State, c.want)
		}
	}
}
