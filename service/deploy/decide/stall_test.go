package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestDeploymentFailsWithoutProgress(t *testing.T) {
	task := func(state swarm.TaskState, reason api.ReasonCode) api.TaskWithReason {
		return api.TaskWithReason{Task: swarm.Task{ID: "t", Status: swarm.TaskStatus{State: state, Err: string(reason)}}, Reason: &api.Reason{Code: reason}}
	}
	starting, running := task(swarm.TaskStateStarting, ""), task(swarm.TaskStateRunning, "")
	checking, unhealthy := starting, task(swarm.TaskStateStarting, api.ReasonNotHealthyYet)
	checking.Status.ContainerStatus = &swarm.ContainerStatus{PID: 7}
	unhealthy.Status.ContainerStatus = checking.Status.ContainerStatus
	checking.Status.Message = "starting"
	inHook := checking
	inHook.Status.Message = "starting: running the post_start hooks"
	var withHook, withPostStart swarm.ServiceSpec
	withPostStart.Labels = map[string]string{api.PostStartLabel: "warm-up"}
	withHook.Labels = map[string]string{api.PreStartLabel: "migrate"}
	always := func(t api.TaskWithReason) func(int) []api.TaskWithReason {
		return func(int) []api.TaskWithReason { return []api.TaskWithReason{t} }
	}
	for name, c := range map[string]struct {
		spec    swarm.ServiceSpec
		tasks   func(minute int) []api.TaskWithReason
		isDown  bool
		failsAt int // 0 for never
	}{
		"never healthy": {tasks: always(starting), failsAt: 10},
		"long pull":     {tasks: always(task(swarm.TaskStatePreparing, api.ReasonPulling))},
		"long job":      {spec: swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}}, tasks: always(running)},
		"job on a lost node": {
			spec: swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}}, tasks: always(running), isDown: true, failsAt: 10,
		},
		"long delay": {spec: swarm.ServiceSpec{UpdateConfig: &swarm.UpdateConfig{Delay: 20 * time.Minute}}, tasks: always(running), failsAt: 30},
		"restarts": {failsAt: 10, tasks: func(minute int) []api.TaskWithReason {
			return []api.TaskWithReason{[]api.TaskWithReason{running, starting}[minute%2]}
		}},
		"slow update": {tasks: func(minute int) (all []api.TaskWithReason) {
			for range minute / 9 {
				all = append(all, running)
			}
			return all
		}},
		"unhealthy after a long start": {failsAt: 25, tasks: func(minute int) []api.TaskWithReason {
			if minute <= 15 {
				return []api.TaskWithReason{checking}
			}
			return []api.TaskWithReason{unhealthy}
		}},
		"a new task with retries each minute": {failsAt: 60, tasks: func(minute int) []api.TaskWithReason {
			next := checking
			next.CreatedAt = time.Unix(int64(minute)*60, 0)
			return []api.TaskWithReason{next}
		}},
		"long hook":            {spec: withHook, tasks: always(starting), failsAt: 60},
		"retries left":         {tasks: always(checking)},
		"long post_start hook": {spec: withPostStart, tasks: always(inHook), failsAt: 60},
		"retries after a hook": {spec: withPostStart, tasks: always(checking)},
		"no retries left":      {tasks: always(unhealthy), failsAt: 10},
		"start on a lost node": {tasks: always(checking), isDown: true, failsAt: 10},
	} {
		t.Run(name, func(t *testing.T) {
			var clock StallClock
			f, failedAt := NewFollower(&compose.Service{Spec: c.spec}, "", health.Change{Changed: true}), 0
			for minute := 0; minute <= 180 && failedAt == 0; minute++ {
				seen := health.NewObservation(api.ServiceWithReason{Service: swarm.Service{Spec: c.spec}}, c.tasks(minute))
				seen.Down = map[string]bool{"": c.isDown}
				clock.Check(f, seen, time.Unix(int64(minute)*60, 0))
				if f.Done() {
					failedAt = minute
				}
			}
			if failedAt != c.failsAt || f.Done() && !strings.HasPrefix(f.Why, "no progress for") {
				t.Errorf("failed after %d minutes with %q, want %d", failedAt, f.Why, c.failsAt)
			}
		})
	}
}

func TestWaitingMemberSharesTheProgressOfItsGroup(t *testing.T) {
	var spec swarm.ServiceSpec
	spec.Labels = map[string]string{api.ApartLabel: "db"}
	service := api.ServiceWithReason{Service: swarm.Service{Spec: spec}}
	working := NewFollower(&compose.Service{Spec: spec}, "", health.Change{Changed: true})
	waiting := NewFollower(&compose.Service{Spec: spec}, "", health.Change{Changed: true})
	waiting.Blocked = &swarm.Task{Status: swarm.TaskStatus{Err: "it waits for db.1"}}
	running := []api.TaskWithReason{{Task: swarm.Task{Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}}}
	var clock StallClock
	check := func(f *Follower, tasks []api.TaskWithReason, minute int64) {
		clock.Check(f, health.NewObservation(service, tasks), time.Unix(minute*60, 0))
	}
	check(waiting, nil, 0)
	check(working, running, 8)
	check(waiting, nil, 17)
	if waiting.Done() {
		t.Fatalf("the waiting member has failed: %s", waiting.Why)
	}
	check(waiting, nil, 18)
	if want := "no progress for 10m0s: it waits for db.1"; waiting.Why != want {
		t.Errorf("got %q, want %q", waiting.Why, want)
	}
}

func TestWaitingMembersDoNotExtendTheDeadlineOfAHungHook(t *testing.T) {
	var spec swarm.ServiceSpec
	spec.Labels = map[string]string{api.ApartLabel: "db", api.PreStartLabel: "migrate"}
	service := api.ServiceWithReason{Service: swarm.Service{Spec: spec}}
	hung := NewFollower(&compose.Service{Spec: spec}, "", health.Change{Changed: true})
	waiting := NewFollower(&compose.Service{Spec: spec}, "", health.Change{Changed: true})
	hung.Blocked, waiting.Blocked = &swarm.Task{}, &swarm.Task{} // The second replica of the first service waits, too.
	starting := []api.TaskWithReason{{Task: swarm.Task{Status: swarm.TaskStatus{State: swarm.TaskStateStarting}}}}
	var clock StallClock
	for minute := range int64(61) {
		now := time.Unix(minute*60, 0)
		clock.Check(hung, health.NewObservation(service, starting), now)
		clock.Check(waiting, health.NewObservation(service, nil), now)
		if want := minute == 60; hung.Done() != want || waiting.Done() != want {
			t.Fatalf("after %d minutes, the failures are %q and %q", minute, hung.Why, waiting.Why)
		}
	}
}
