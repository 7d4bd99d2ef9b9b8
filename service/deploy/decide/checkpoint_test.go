package decide

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStopForDataIsNotTheStepOfAService(t *testing.T) {
	c := &Checkpoint{Data: DataProgress{IsReplaced: true}}
	rollouts := api.Rollouts{{ID: "stop", Release: "d1", Kind: api.RolloutStop}}
	if got := c.EarlierStep("d1", rollouts); got != "" {
		t.Errorf("the next leader takes rollout %q for the step, and leaves the service stopped", got)
	}
	rollouts = append(rollouts, api.Rollout{ID: "start", Release: "d1", Kind: api.RolloutStart})
	if got := c.EarlierStep("d1", rollouts); got != "start" {
		t.Errorf("the earlier step is %q, want the start", got)
	}
}
