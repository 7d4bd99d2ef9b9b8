package deploy

import (
	"testing"

	"shoal/cluster/api"
)

func TestStopForDataIsNotTheStepOfAService(t *testing.T) {
	d := execution{deployment: &deployment{}}
	d.id = "d1"
	d.isResumed = true
	d.checkpoint = &checkpoint{Data: dataProgress{IsReplaced: true}}
	rollouts := api.Rollouts{{ID: "stop", Release: "d1", Kind: api.RolloutStop}}
	if got := d.earlierStep(rollouts); got != "" {
		t.Errorf("the next leader takes rollout %q for the step, and leaves the service stopped", got)
	}
	rollouts = append(rollouts, api.Rollout{ID: "start", Release: "d1", Kind: api.RolloutStart})
	if got := d.earlierStep(rollouts); got != "start" {
		t.Errorf("the earlier step is %q, want the start", got)
	}
}
