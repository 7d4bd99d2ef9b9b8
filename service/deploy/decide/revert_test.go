package decide

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

// The cluster stores pause for an update_config without a failure action, and an automatic image update sees only that.
func TestPolicyOfAutomaticImageUpdates(t *testing.T) {
	withAction := func(action string) swarm.ServiceSpec {
		return swarm.ServiceSpec{UpdateConfig: &swarm.UpdateConfig{FailureAction: action}}
	}
	stored := withAction(swarm.UpdateFailureActionPause)
	for name, c := range map[string]struct {
		inFile                    string
		isPartial, isForced, want bool
	}{
		"no action":             {want: true},
		"pause":                 {inFile: swarm.UpdateFailureActionPause},
		"--rollback-on-failure": {inFile: swarm.UpdateFailureActionPause, isForced: true, want: true},
		"a part of the project": {inFile: swarm.UpdateFailureActionRollback, isPartial: true},
	} {
		stack := &compose.Stack{IsPartial: c.isPartial, Services: []compose.Service{{Spec: withAction(c.inFile)}}}
		if got := RollsBack(RollbackPolicy(stack, c.isForced), &stored); got != c.want {
			t.Errorf("%s: the update is reverted: %v, want %v", name, got, c.want)
		}
	}
}
