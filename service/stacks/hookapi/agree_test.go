package hookapi_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

// TestWebhookAndCLIAgree ends an update in each possible way. The webhook must fail exactly if "stack deploy" does,
// and "service update" must report the same, both with a reason and with a status that has only its text.
func TestWebhookAndCLIAgree(t *testing.T) {
	const withFailures = "update completed with failures in 1 of 1 tasks"
	const culprit = " due to failure or early termination of task t1"
	tolerated := api.Reason{Code: api.ReasonUpdateCompleted, Failures: 1}
	taskFailed := api.Reason{Code: api.ReasonTaskFailed, Task: "t1"}
	for _, c := range []struct {
		name    string
		state   swarm.UpdateState
		message string
		reason  api.Reason
		task    swarm.TaskState
		want    api.HookState
	}{
		{"completed", "completed", "update completed", api.Reason{Code: api.ReasonUpdateCompleted}, "running", api.HookSucceeded},
		{"continued despite failures", "completed", withFailures, tolerated, "failed", api.HookFailed},
		{"recovered from failures", "completed", withFailures, tolerated, "running", api.HookSucceeded},
		{"paused", "paused", "update paused" + culprit, taskFailed, "failed", api.HookFailed},
		{"rolled back", "rollback_completed", "update rolled back" + culprit, taskFailed, "running", api.HookFailed},
		{"rollback paused", "rollback_paused", "rollback paused" + culprit, taskFailed, "failed", api.HookFailed},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				hook := w.create(w.Control, api.HookSpec{Service: "shop_web"})
				w.push("b", nil)
				w.ends(hook, api.HookSucceeded, "")

				w.updateIs("shop_web", swarm.UpdateStateUpdating)
				rollout, watch := health.NewRollout("shop_web", health.Change{Changed: true}), health.WatchRollout("shop_web", "")
				rollout.Observe(w.observe("shop_web"), time.Now())
				if _, done, _ := watch.Observe(w.observe("shop_web"), time.Now()); done || rollout.Done() {
					t.Fatal("the CLI did not wait for the update")
				}

				round := w.call(hook)
				time.Sleep(time.Minute)

				s := api.Clone(w.named("shop_web"))
				status := &swarm.UpdateStatus{State: c.state, Message: c.message}
				if strings.HasPrefix(string(c.state), "rollback") {
					status.StartedAt = new(time.Now()) // A rollback is a rollout of its own.
				}
				rollouttest.SetStatus(s, status, &c.reason)
				w.Put(s)
				w.Put(&api.Task{
					Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1",
					DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: c.task},
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if result := hookapi.Wait(ctx, w.Control, hook, round); result.State != c.want {
					t.Fatalf("got %+v, want %s", result, c.want)
				}

				var done bool
				var err error
				for second := 0; second < 60 && (!done || !rollout.Done()); second++ {
					time.Sleep(time.Second)
					rollout.Observe(w.observe("shop_web"), time.Now())
					_, done, err = watch.Observe(w.observe("shop_web"), time.Now())
				}
				succeeded := c.want == api.HookSucceeded
				if !rollout.Done() || (rollout.Result == health.Succeeded) != succeeded {
					t.Errorf("the webhook has %s, but stack deploy has the result %d: %s", c.want, rollout.Result, rollout.Why)
				}
				if !done || (err == nil) != succeeded {
					t.Errorf("the webhook has %s, but service update has done=%v, error %v", c.want, done, err)
				}
			})
		})
	}
}

// observe reads a service and its tasks with the operations that answer the CLI.
func (w *world) observe(name string) health.Observation {
	w.T.Helper()
	s, err := serviceapi.GetWithReason(w.Control, name, false)
	if err != nil {
		w.T.Fatal(err)
	}
	tasks, err := serviceapi.TasksWithReasons(w.Control, filters.NewArgs(filters.Arg("service", name), filters.Arg("_up-to-date", "true")))
	if err != nil {
		w.T.Fatal(err)
	}
	return health.NewObservation(s, tasks)
}
