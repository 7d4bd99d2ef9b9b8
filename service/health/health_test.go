package health

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// storedTask returns a task that should run. It has a node unless it is pending.
func storedTask(state swarm.TaskState, err string, reason api.Reason) *api.Task {
	t := &api.Task{DesiredState: swarm.TaskStateRunning, Failures: int32(reason.Failures), Status: swarm.TaskStatus{State: state}}
	if state != swarm.TaskStatePending {
		t.NodeID = "n1"
	}
	t.SetError(err, reason)
	return t
}

func TestOfTask(t *testing.T) {
	backoff := func(failures int) api.Reason { return api.Reason{Code: api.ReasonBackoff, Failures: failures} }
	for _, c := range []struct {
		state  swarm.TaskState
		err    string
		reason api.Reason
		want   api.Condition
	}{
		{"running", "", api.Reason{}, api.Healthy},
		{"complete", "", api.Reason{}, api.Healthy},
		{"pending", "", api.Reason{}, api.Updating},
		{"preparing", "image: downloading", api.Reason{Code: api.ReasonPulling}, api.Updating},
		{"pending", "no suitable node (too little memory)", api.Reason{Code: api.ReasonNoSuitableNode}, api.Waiting},
		{"pending", "network full", api.Reason{Code: api.ReasonUnschedulable}, api.Waiting},
		{"ready", api.WaitsForWriter("data", "t0"), api.Reason{Code: api.ReasonWaitsForWriter}, api.Waiting},
		{"ready", "exclusive: waits for task t0", api.Reason{Code: api.ReasonWaitsForLease}, api.Waiting},
		{"ready", "restart waits until 10:00:00 UTC", backoff(0), api.Waiting},
		{"running", api.StayingError, api.Reason{Code: api.ReasonStaysOnNode}, api.Waiting},
		{"pending", "restart waits until 10:00:00 UTC after a failure: exit 1", backoff(1), api.Failing},
		{"pending", "restart 4 waits until 10:00:00 UTC after 4 failures in a row", backoff(4), api.Failing},
		{"running", "unhealthy container", api.Reason{}, api.Failing},
		{"starting", "port 80 is closed", api.Reason{}, api.Failing},
		{"failed", "exit 1", api.Reason{}, api.Failing},
		{"rejected", "No such image: x", api.Reason{Code: api.ReasonNoImage}, api.Failing},
	} {
		stored := storedTask(c.state, c.err, c.reason)
		listed := swarm.Task{NodeID: stored.NodeID, DesiredState: stored.DesiredState, Status: stored.Status}
		for view, task := range map[string]Task{
			"leader":                   StoredTask(stored),
			"client":                   ListedTask(listed, stored.Reason),
			"client of an old manager": ListedTask(listed, nil),
		} {
			if got := OfTask(task); got.Condition != c.want {
				t.Errorf("%s task with %q, as the %s sees it: got %+v, want %s", c.state, c.err, view, got, c.want)
			}
		}
	}
}

func TestOfTaskWithMoreFacts(t *testing.T) {
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	warned := swarm.TaskStatus{State: swarm.TaskStateRunning, Message: api.WithWarning("started", "no swap limit")}
	shutdown := swarm.TaskStatus{State: swarm.TaskStateShutdown, Message: "shutdown"}
	for _, c := range []struct {
		task Task
		want Verdict
	}{
		{Task{Status: running, Unhealthy: true}, Verdict{api.Failing, "its health check fails"}},
		{Task{Status: running, DownNode: "n1"}, Verdict{api.Waiting, "its node n1 is down"}},
		{Task{Status: warned}, Verdict{api.Warned, "no swap limit"}},
		{Task{Status: shutdown}, Verdict{api.Stopped, ""}},
		{Task{Status: shutdown, Wanted: true}, Verdict{api.Failing, "shutdown"}},
	} {
		if got := OfTask(c.task); got != c.want {
			t.Errorf("%+v: got %+v, want %+v", c.task, got, c.want)
		}
	}
}

func TestReasonOverridesText(t *testing.T) {
	reworded := storedTask("pending", "every node refuses it", api.Reason{Code: api.ReasonNoSuitableNode})
	misleading := storedTask("pending", "no suitable node", api.Reason{Code: api.ReasonUnschedulable})
	if !StoredTask(reworded).LacksNode() || StoredTask(misleading).LacksNode() {
		t.Error("the text has decided, although there is a reason")
	}
}

func TestTroubleOf(t *testing.T) {
	looping := api.Reason{Code: api.ReasonBackoff, Failures: CrashLoopFailures}
	for _, c := range []struct {
		task *api.Task
		age  time.Duration
		want Trouble
	}{
		{storedTask("failed", "exit 1", api.Reason{}), time.Second, NoTrouble},
		{storedTask("failed", "exit 1", api.Reason{}), time.Minute, NotRestarted},
		{storedTask("complete", "", api.Reason{}), time.Hour, NoTrouble},
		{storedTask("pending", "waits", looping), 0, CrashLoop},
		{storedTask("running", "", looping), time.Second, Recovering},
		{storedTask("running", "", looping), time.Hour, NoTrouble},
		{storedTask("pending", "refused", api.Reason{Code: api.ReasonNoSuitableNode}), 0, NoNode},
		{storedTask("pending", "waits", api.Reason{Code: api.ReasonBackoff}), time.Hour, NoTrouble},
	} {
		if got := TroubleOf(StoredTask(c.task), c.age); got != c.want {
			t.Errorf("%+v after %s: got %d, want %d", c.task.Status, c.age, got, c.want)
		}
	}
}

func TestUpdate(t *testing.T) {
	for _, c := range []struct {
		state             swarm.UpdateState
		code              api.ReasonCode
		want              api.Condition
		failed, automatic bool
	}{
		{"updating", api.ReasonUpdating, api.Updating, false, false},
		{"completed", api.ReasonUpdateCompleted, api.Healthy, false, false},
		{"paused", api.ReasonTaskFailed, api.Waiting, true, false},
		{"rollback_started", api.ReasonTaskFailed, api.Updating, false, false},
		{"rollback_paused", api.ReasonTaskFailed, api.Waiting, true, false},
		{"rollback_completed", api.ReasonTaskFailed, api.Healthy, true, true},
		{"rollback_completed", api.ReasonRollbackCompleted, api.Healthy, true, false},
	} {
		u := NewUpdate(&swarm.UpdateStatus{State: c.state}, &api.Reason{Code: c.code})
		if got := OfUpdate(u).Condition; got != c.want || u.Failed() != c.failed || u.RolledBackAutomatically() != c.automatic {
			t.Errorf("%s for %s: got %s, failed=%v, automatic=%v", c.state, c.code, got, u.Failed(), u.RolledBackAutomatically())
		}
	}
}

func TestOfService(t *testing.T) {
	running := StoredTask(storedTask("running", "", api.Reason{}))
	failed := StoredTask(storedTask("failed", "exit 1", api.Reason{}))
	paused := NewUpdate(&swarm.UpdateStatus{State: swarm.UpdateStatePaused}, nil)
	for name, c := range map[string]struct {
		service Service
		want    api.Condition
		task    int
	}{
		"no tasks":      {Service{}, api.Healthy, -1},
		"running":       {Service{Tasks: []Task{running}}, api.Healthy, -1},
		"one failed":    {Service{Tasks: []Task{running, failed}, Update: paused}, api.Failing, 1},
		"paused update": {Service{Tasks: []Task{running}, Update: paused, Warnings: []string{"w"}}, api.Waiting, -1},
		"warning":       {Service{Tasks: []Task{running}, Warnings: []string{"w"}}, api.Warned, -1},
		"stopped":       {Service{Stopped: true, Tasks: []Task{failed}}, api.Stopped, -1},
	} {
		if got, task := OfService(c.service); got.Condition != c.want || task != c.task {
			t.Errorf("%s: got %+v for task %d, want %s for task %d", name, got, task, c.want, c.task)
		}
	}
}

func TestOfStack(t *testing.T) {
	for want, conditions := range map[api.Condition][]api.Condition{
		api.Healthy:  {api.Stopped, api.Healthy},
		api.Updating: {api.Healthy, api.Updating},
		api.Waiting:  {api.Updating, api.Waiting, api.Warned},
		api.Failing:  {api.Failing, api.Waiting},
	} {
		var services []api.ServiceOverview
		for _, c := range conditions {
			services = append(services, api.ServiceOverview{Condition: c})
		}
		if got := OfStack(services); got != want {
			t.Errorf("%v: got %s, want %s", conditions, got, want)
		}
	}
}

func TestOfNode(t *testing.T) {
	unreachable := &swarm.ManagerStatus{Reachability: swarm.ReachabilityUnreachable}
	for _, c := range []struct {
		state        swarm.NodeState
		message      string
		availability swarm.NodeAvailability
		manager      *swarm.ManagerStatus
		want         NodeState
		condition    api.Condition
	}{
		{"ready", "", "active", nil, NodeReady, api.Healthy},
		{"ready", "", "pause", nil, NodePaused, api.Stopped},
		{"ready", "", "drain", nil, NodeDrained, api.Stopped},
		{"ready", "no engine", "drain", nil, NodeDegraded, api.Warned},
		{"ready", "", "active", unreachable, NodeUnreachable, api.Failing},
		{"unknown", "", "active", nil, NodeUnknown, api.Warned},
		{"down", "", "drain", unreachable, NodeDown, api.Failing},
		{"down", api.NodeLeft, "active", nil, NodeLeft, api.Warned},
	} {
		n := &api.Node{Spec: swarm.NodeSpec{Availability: c.availability}, Status: swarm.NodeStatus{State: c.state, Message: c.message}}
		listed := OfNode(swarm.Node{Spec: n.Spec, Status: n.Status, ManagerStatus: c.manager}, nil)
		if listed.State != c.want || listed.Condition != c.condition || OfStoredNode(n, c.manager) != listed {
			t.Errorf("%+v: clients get %+v, and the leader %+v", c, listed, OfStoredNode(n, c.manager))
		}
	}
}
