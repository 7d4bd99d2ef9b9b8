package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestUnchangedServiceMustRun(t *testing.T) {
	start := time.Unix(100, 0)
	task := func(id string, slot int, state swarm.TaskState) swarm.Task {
		return swarm.Task{ID: id, Slot: slot, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Timestamp: start}}
	}
	first, second := task("a", 1, swarm.TaskStateRunning), task("b", 2, swarm.TaskStateRunning)
	crashed := task("c", 2, swarm.TaskStateFailed)
	paused := &swarm.UpdateStatus{State: swarm.UpdateStatePaused, StartedAt: &start}
	for name, c := range map[string]struct {
		tasks  []swarm.Task
		update *swarm.UpdateStatus
		want   health.Result
		after  int // the earliest second of the result
	}{
		"runs":                           {[]swarm.Task{first, second}, nil, health.Succeeded, 0},
		"has just restarted":             {[]swarm.Task{first, second, crashed}, nil, health.Succeeded, 5},
		"is down":                        {[]swarm.Task{first, crashed}, nil, health.Failed, 0},
		"paused halfway":                 {[]swarm.Task{first}, paused, health.Failed, 0},
		"paused after the last new task": {[]swarm.Task{first, second}, paused, health.Succeeded, 0},
	} {
		var service swarm.Service
		service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
		service.UpdateStatus = c.update
		f := NewFollower(&compose.Service{Spec: service.Spec}, "", health.Change{Before: c.update, FailedBefore: map[string]bool{"c": true}})
		seconds := 0
		for ; seconds < 60; seconds++ {
			f.Observe(health.Observation{Service: service, Tasks: c.tasks}, start.Add(time.Duration(seconds)*time.Second))
			if f.Done() {
				break
			}
		}
		if f.Result != c.want || seconds < c.after {
			t.Errorf("%s: result %d (%s) after %d seconds", name, f.Result, f.Why, seconds)
		}
	}
}

// TestFollower feeds the same service state to a deployment follower for a minute, and checks the result that
// the follower reports.
func TestFollower(t *testing.T) {
	task := func(id string, slot int, state swarm.TaskState, err string) swarm.Task {
		return swarm.Task{ID: id, Slot: slot, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Err: err}}
	}
	before, now := time.Unix(1, 0), time.Unix(100, 0)
	status := func(state swarm.UpdateState, started time.Time) *swarm.UpdateStatus {
		return &swarm.UpdateStatus{State: state, StartedAt: &started, Message: "why"}
	}
	running := []swarm.Task{task("a", 1, swarm.TaskStateRunning, "")}
	failing := []swarm.Task{
		task("a", 1, swarm.TaskStateFailed, "exit 1"), task("b", 1, swarm.TaskStateFailed, "exit 1"), task("c", 1, swarm.TaskStateRejected, "exit 1"),
		task("d", 1, swarm.TaskStatePending, "restart waits: exit 1"),
	}
	for name, test := range map[string]struct {
		tasks  []swarm.Task
		update *swarm.UpdateStatus
		change health.Change
		result health.Result
		failed string
	}{
		"runs":          {running, nil, health.Change{Changed: true}, health.Succeeded, ""},
		"is as it was":  {running, nil, health.Change{}, health.Succeeded, ""},
		"on its way":    {[]swarm.Task{task("a", 1, swarm.TaskStatePreparing, "")}, nil, health.Change{Changed: true}, health.Pending, ""},
		"fails":         {failing, nil, health.Change{Changed: true}, health.Failed, "a"},
		"failed before": {failing, nil, health.Change{}, health.Pending, ""},
		"was failing": {
			append(failing[:3:3], task("d", 1, swarm.TaskStatePending, "restart 7 waits until 12:00:00 UTC after 7 failures in a row: exit 1")),
			nil,
			health.Change{},
			health.Failed, "a",
		},
		"failed once more, long after": {
			append(failing[:3:3], task("d", 1, swarm.TaskStatePending, "restart waits until 12:00:00 UTC after a failure: exit 1")),
			nil,
			health.Change{},
			health.Pending, "",
		},
		"completes again and again": {
			[]swarm.Task{task("a", 1, swarm.TaskStateComplete, ""), task("b", 1, swarm.TaskStateComplete, ""), task("c", 1, swarm.TaskStateComplete, ""), task("d", 1, swarm.TaskStatePending, "")},
			nil,
			health.Change{Changed: true},
			health.Failed, "a",
		},
		"given up":           {failing[:1], nil, health.Change{Changed: true}, health.Failed, "a"},
		"waits to try again": {failing[2:], nil, health.Change{Changed: true}, health.Pending, "c"},
		"no node":            {[]swarm.Task{task("a", 1, swarm.TaskStatePending, "no suitable node (x)")}, nil, health.Change{Changed: true}, health.Unplaceable, "a"},
		"updating without a node": {
			[]swarm.Task{task("a", 1, swarm.TaskStatePending, "no suitable node (x)")},
			&swarm.UpdateStatus{State: swarm.UpdateStateUpdating, Message: "update in progress; it waits for a node: no suitable node (x)"},
			health.Change{Changed: true},
			health.Unplaceable, "a",
		},
		"old tasks make room": {[]swarm.Task{task("a", 1, swarm.TaskStatePending, "no suitable node (x)")}, status(swarm.UpdateStateUpdating, now), health.Change{Changed: true}, health.Pending, "a"},
		"paused":              {failing[:1], status(swarm.UpdateStatePaused, now), health.Change{Changed: true, Before: status(swarm.UpdateStateCompleted, before)}, health.Failed, "a"},
		"updating":            {failing, status(swarm.UpdateStateUpdating, now), health.Change{Changed: true}, health.Pending, "a"},
		"back":                {running, status(swarm.UpdateStateRollbackCompleted, now), health.Change{Changed: true}, health.RolledBack, ""},
		"back long ago": {
			running, status(swarm.UpdateStateRollbackCompleted, before),
			health.Change{Changed: true, Before: status(swarm.UpdateStateRollbackCompleted, before)},
			health.Succeeded, "",
		},
		"back before, and not changed": {running, status(swarm.UpdateStateRollbackCompleted, before), health.Change{}, health.Succeeded, ""},
	} {
		t.Run(name, func(t *testing.T) {
			one := uint64(1)
			var service swarm.Service
			service.Spec.Name = "st_web"
			service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &one}
			service.UpdateStatus = test.update
			known := map[string]bool{}
			for _, task := range test.tasks {
				known[task.ID] = !test.change.Changed && api.Terminal(task.Status.State)
			}
			test.change.FailedBefore = known
			f := NewFollower(&compose.Service{Spec: service.Spec}, "", test.change)
			reason := &api.Reason{}
			if test.update != nil {
				_, reason.NoNode, _ = strings.Cut(test.update.Message, "; it waits for a node: ")
			}
			for second := 0; second < 60 && !f.Done(); second++ {
				f.Observe(health.Observation{Service: service, UpdateReason: reason, Tasks: test.tasks}, now.Add(time.Duration(second)*time.Second))
			}
			failed := ""
			if f.Failure != nil {
				failed = f.Failure.ID
			}
			if f.Result != test.result || failed != test.failed {
				t.Errorf("result %d (%s), failed task %q; want %d, %q", f.Result, f.Why, failed, test.result, test.failed)
			}
		})
	}
}

// TestRollbackReason checks that the reason for a rollback appears in the final report and is not repeated in
// the progress output.
func TestRollbackReason(t *testing.T) {
	const blame = "update rolled back due to failure or early termination of task abc"
	reason := &api.Reason{Code: api.ReasonTaskFailed, Task: "abc"}
	f := NewFollower(&compose.Service{}, "", health.Change{Changed: true})
	now := time.Unix(100, 0)
	for _, state := range []swarm.UpdateState{swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackCompleted} {
		var service swarm.Service
		service.UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: &now, CompletedAt: &now, Message: blame + ": exit 1"}
		running := swarm.Task{ID: "a", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
		for second := range 10 {
			f.Observe(health.Observation{Service: service, UpdateReason: reason, Tasks: []swarm.Task{running}}, now.Add(time.Duration(second)*time.Second))
			progress := ProgressOf([]*Follower{f}, nil)
			frame := health.Frame{Overall: progress.Services, Note: progress.Note}
			for _, task := range progress.Tasks {
				frame.Slots = append(frame.Slots, health.Slot(task))
			}
			for _, line := range health.Changes(health.Frame{}, frame) {
				if strings.Contains(line, "exit 1") {
					t.Errorf("%s: the progress says %q", state, line)
				}
			}
		}
	}
	if f.Result != health.RolledBack || f.Culprit != "abc" {
		t.Errorf("code %d, culprit %q", f.Result, f.Culprit)
	}
}

// TestFailuresBefore checks that task failures from before the deployment are not counted when a service is
// only scaled. Scaling keeps the existing tasks.
func TestFailuresBefore(t *testing.T) {
	failed := swarm.Task{Slot: 3, DesiredState: swarm.TaskStateShutdown, Status: swarm.TaskStatus{State: swarm.TaskStateFailed}}
	tasks := []swarm.Task{{ID: "new", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStatePreparing}}}
	known := map[string]bool{}
	for _, id := range []string{"a", "b", "c"} {
		failed.ID, known[id] = id, true
		tasks = append(tasks, failed)
	}
	f := NewFollower(&compose.Service{}, "", health.Change{Changed: true, FailedBefore: known})
	if f.Observe(health.Observation{Tasks: tasks}, time.Unix(100, 0)); f.Done() {
		t.Errorf("ended: %s", f.Why)
	}
}

// TestHealthWait checks that a timed-out deployment says why a task is not ready.
func TestHealthWait(t *testing.T) {
	started := time.Unix(100, 0)
	task := &swarm.Task{Status: swarm.TaskStatus{Timestamp: started}}
	task.Spec.ContainerSpec = &swarm.ContainerSpec{Healthcheck: &container.HealthConfig{Interval: time.Minute}}
	for after, want := range map[time.Duration]string{
		30 * time.Second: "; a task is running, but its first health check has not run yet: checks run every 1m0s (healthcheck.interval)",
		90 * time.Second: "; a task is running, but has not passed a health check yet",
	} {
		if got := healthWait(task, started.Add(after)); got != want {
			t.Errorf("after %s: %q", after, got)
		}
	}
	task.Spec.ContainerSpec.Healthcheck, task.Status.Err = nil, "no connection accepted on port 80 yet"
	if got := healthWait(task, started.Add(20*time.Second)); got != ": no connection accepted on port 80 yet" {
		t.Errorf("without a health check: %q", got)
	}
}
