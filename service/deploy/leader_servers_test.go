package deploy

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/deploy/decide"
	"shoal/service/health"
)

func TestServerThatExitsFails(t *testing.T) {
	for name, tt := range map[string]struct {
		condition swarm.RestartPolicyCondition
		earlier   bool
		fails     bool
	}{
		"not restarted":         {condition: "none", fails: true},
		"restarted on failure":  {condition: "on-failure", fails: true},
		"restarted":             {condition: "any"},
		"before the deployment": {condition: "none", earlier: true},
	} {
		spec := swarm.ServiceSpec{
			Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
			TaskTemplate: swarm.TaskSpec{RestartPolicy: &swarm.RestartPolicy{Condition: tt.condition}},
		}
		o := health.Observation{
			Service: swarm.Service{Spec: spec},
			Tasks:   []swarm.Task{{ID: "a", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateComplete}}},
		}
		w := &waiter{ended: map[string]bool{"a": tt.earlier}}
		f := decide.NewFollower(&compose.Service{Spec: spec}, "", health.Change{Changed: true, FailedBefore: w.ended})
		w.servers = map[*decide.Follower]*serverCheck{f: {}}
		f.Observe(o, time.Now())
		w.checkServer(t.Context(), f, o, time.Now())
		if failed := f.Result == health.Failed && f.Culprit == "a"; failed != tt.fails {
			t.Errorf("%s: result %v, culprit %q: %s", name, f.Result, f.Culprit, f.Why)
		}
	}
}

// TestDatabaseIsCheckedAsAServer tells a service without a port that keeps running from a setup step. Both have a health check.
func TestDatabaseIsCheckedAsAServer(t *testing.T) {
	for name, tt := range map[string]struct {
		state   swarm.TaskState
		since   time.Duration
		checked bool
	}{
		"database":            {swarm.TaskStateRunning, time.Hour, true},
		"step that runs":      {swarm.TaskStateRunning, time.Second, false},
		"step that completed": {swarm.TaskStateComplete, time.Hour, false},
	} {
		leader := cannedLeader{
			"/services/db": `{"ID":"db","Spec":{"TaskTemplate":{"ContainerSpec":{"Healthcheck":{"Test":["CMD","true"]}}}}}`,
			"/tasks":       fmt.Sprintf(`[{"ID":"a","Status":{"State":%q,"Timestamp":%q}}]`, tt.state, time.Now().Add(-tt.since).Format(time.RFC3339)),
		}
		spec := specWith("db:2")
		spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
		w := &waiter{applier: &applier{execution: &execution{deployment: leader.planner(t).deployment}}}
		check := w.beginServerCheck(t.Context(), Operation{Verb: VerbUpdate, Object: Object{ID: "db"}, service: &compose.Service{Spec: spec}})
		if checked := check != nil && check.oldTasks["a"]; checked != tt.checked {
			t.Errorf("%s: checked as a server: %t", name, checked)
		}
	}
}

// TestUncheckedPortIsNoSuccess checks that a deployment waits for the result of a port that was served, and then warns.
func TestUncheckedPortIsNoSuccess(t *testing.T) {
	for name, tt := range map[string]struct {
		leader cannedLeader
		waits  bool
	}{
		"open":           {cannedLeader{"/explain/web": `{"Running":1}`}, false},
		"no result":      {cannedLeader{"/explain/web": `{"Running":1,"Notes":["x"],"CodedNotes":[{"Text":"x","Code":"PortUnchecked","Port":80}]}`}, true},
		"failed request": {cannedLeader{}, true},
	} {
		spec := specWith("web")
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
		w, warned := &waiter{applier: &applier{execution: &execution{deployment: tt.leader.planner(t).deployment}}}, false
		w.OnEvent = func(e Event) { _, warned = e.(Warning) }
		f := decide.NewFollower(&compose.Service{Spec: spec}, "web", health.Change{Changed: true})
		w.servers = map[*decide.Follower]*serverCheck{f: {served: spec.EndpointSpec.Ports}}
		resultAt := func(now time.Time) health.Result {
			f.Result = health.Succeeded
			w.checkServedPorts(t.Context(), f, health.Observation{Service: swarm.Service{Spec: spec}}, now)
			return f.Result
		}
		began := time.Now()
		if waits := resultAt(began) == health.Pending; waits != tt.waits || warned {
			t.Errorf("%s: at first, waits: %t, warned: %t", name, waits, warned)
		}
		if result := resultAt(began.Add(answerWithin)); result != health.Succeeded || warned != tt.waits {
			t.Errorf("%s: after the timeout, result %v, warned: %t", name, result, warned)
		}
	}
}

func TestSkippedServicesKeepTheResultOfTheirDependency(t *testing.T) {
	for result, want := range map[health.Result]api.ReleaseResult{
		health.Unplaceable: api.ReleaseUnplaceable,
		health.RolledBack:  api.ReleaseRolledBack,
		health.Failed:      api.ReleaseFailed,
		health.Succeeded:   api.ReleaseFailed,
	} {
		f := decide.NewFollower(&compose.Service{}, "", health.Change{})
		f.Result = result
		w := &waiter{applier: &applier{execution: &execution{deployment: cannedLeader{}.planner(t).deployment}}}
		w.Progress = decide.Progress{Followers: []*decide.Follower{f}, Pending: []decide.Step{{Service: &compose.Service{}}}}
		if report, _ := errors.AsType[*RolloutError](w.report(context.Background(), false)); report == nil || report.Result != want {
			t.Errorf("got %+v, want the result %q", report, want)
		}
	}
}

func publishing(target uint32) swarm.ServiceSpec {
	return swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 8080, TargetPort: target}}}}
}

func TestTimeToOpenAServedPort(t *testing.T) {
	for target, want := range map[uint32]time.Duration{80: 5 * time.Minute, 3000: 20 * time.Second} {
		check := serverCheck{served: publishedTCP(publishing(80))}
		problems, timeout := check.closedPorts(publishing(target), Ports{Running: 1, Closed: map[uint32]string{target: "closed"}})
		if len(problems) != 1 || timeout != want {
			t.Errorf("target %d: problems %q and timeout %v, want %v", target, problems, timeout, want)
		}
	}
}

func TestUncheckedPortKeepsItsLastResult(t *testing.T) {
	check := serverCheck{served: publishedTCP(publishing(80))}
	unchecked := Ports{Running: 1, unchecked: []uint32{80}}
	if unchecked.isOpen(80) {
		t.Error("a port without a result counts as open")
	}
	for i, step := range []struct {
		ports  Ports
		closed bool
	}{
		{ports: unchecked},
		{ports: Ports{Running: 1, Closed: map[uint32]string{80: "closed"}}, closed: true},
		{ports: unchecked, closed: true},
		{ports: Ports{}, closed: true}, // The request has failed.
		{ports: Ports{Running: 1}},
		{ports: unchecked},
	} {
		if problems, _ := check.closedPorts(publishing(80), step.ports); (len(problems) > 0) != step.closed {
			t.Errorf("step %d: problems %q", i, problems)
		}
	}
}
