package health

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestResultOfEarlierRollout checks that a client gets the result of its own rollout, although a newer one is in progress.
func TestResultOfEarlierRollout(t *testing.T) {
	ended := func(kind api.RolloutKind, result api.RolloutResult, code api.ReasonCode, message string) api.Rollout {
		return api.Rollout{Kind: kind, Phase: api.RolloutFinished, Result: result, Reason: api.Reason{Code: code}, Message: message}
	}
	succeeded := ended(api.RolloutUpdate, api.RolloutSucceeded, api.ReasonUpdateCompleted, "update completed")
	failed := ended(api.RolloutUpdate, api.RolloutFailed, api.ReasonTaskFailed, "first cause")
	superseded := ended(api.RolloutUpdate, api.RolloutSuperseded, api.ReasonUpdating, "update in progress")
	rolledBack := ended(api.RolloutUpdate, api.RolloutRolledBack, api.ReasonUpdating, "update in progress")
	rollback := ended(api.RolloutRollback, api.RolloutSucceeded, api.ReasonTaskFailed, "second cause")
	for name, c := range map[string]struct {
		earlier api.Rollouts
		want    Result
		why     string
	}{
		"succeeded":                  {api.Rollouts{succeeded}, Succeeded, ""},
		"paused":                     {api.Rollouts{failed}, Failed, "service update paused: first cause"},
		"rolled back":                {api.Rollouts{rolledBack, rollback}, RolledBack, "second cause"},
		"rolled back by a user":      {api.Rollouts{rolledBack, ended(api.RolloutRollback, api.RolloutSuperseded, api.ReasonRollbackRequested, "by hand")}, RolledBack, "by hand"},
		"rollback paused":            {api.Rollouts{rolledBack, ended(api.RolloutRollback, api.RolloutFailed, api.ReasonTaskFailed, "third cause")}, Failed, "rollback paused: third cause"},
		"superseded":                 {api.Rollouts{superseded}, Pending, ""},
		"superseded by a failed one": {api.Rollouts{superseded, failed}, Failed, "first cause"},
		"not kept":                   {nil, Pending, ""},
	} {
		t.Run(name, func(t *testing.T) {
			newer := api.Rollout{ID: "newer", Kind: api.RolloutUpdate, Phase: api.RolloutRunning, Message: "update in progress"}
			all := append(c.earlier, newer)
			if len(c.earlier) > 0 {
				all[0].ID = "own"
			}
			service := api.ServiceWithReason{Rollouts: all}
			service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
			service.UpdateStatus = newer.UpdateStatus()
			o := NewObservation(service, nil)

			deployment := NewRollout("web", Change{Changed: true, Rollout: "own"})
			deployment.Observe(o, time.Now())
			if deployment.Result != c.want || !strings.Contains(deployment.Why, c.why) {
				t.Errorf("the deployment has the result %d (%s), want %d (%s)", deployment.Result, deployment.Why, c.want, c.why)
			}
			_, done, err := WatchRollout("web", "own").Observe(o, time.Now())
			if done != (c.want != Pending) || (err != nil) != (c.why != "") {
				t.Errorf("the watch returns done=%t and %v", done, err)
			}
		})
	}
}
