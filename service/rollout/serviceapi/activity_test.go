package serviceapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestIdleServicesDifferFromOutages(t *testing.T) {
	type changes = []func(*swarm.ServiceSpec)
	label := func(name, value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{name: value} }
	}
	job := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }
	zero := func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64)}}
	}
	once := func(s *swarm.ServiceSpec) { s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: "none"} }
	server := controltest.Publish(controltest.Ingress(80, 8080))
	complete := []api.Task{{DesiredState: "running", Status: swarm.TaskStatus{State: "complete"}}}
	crashing := []api.Task{
		{DesiredState: "shutdown", Status: swarm.TaskStatus{State: "failed", Err: "exit 3"}},
		{DesiredState: "running", Status: swarm.TaskStatus{State: "starting"}, Failures: 4},
	}
	delay := func(d time.Duration) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Delay: &d} }
	}
	waitingAfter := func(state swarm.TaskState) []api.Task {
		next := api.Task{DesiredState: "ready", Status: swarm.TaskStatus{State: "ready"}, NotBefore: time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)}
		next.SetError("restart waits until 03:00:00 UTC", api.Reason{Code: api.ReasonBackoff})
		return []api.Task{{DesiredState: "shutdown", Status: swarm.TaskStatus{State: state}}, next}
	}
	for _, c := range []struct {
		spec  changes
		tasks []api.Task
		want  string
	}{
		{changes{job, label(api.ScheduleLabel, "@daily")}, nil, "idle: next run at "},
		{changes{job}, complete, "completed: "},
		{changes{once}, complete, "completed: "},
		{changes{once, server}, complete, "down: a task has exited and is not restarted"},
		{changes{zero, server, label(api.AutoscaleLabel, "0-2")}, nil, "asleep: "},
		{changes{delay(time.Hour)}, waitingAfter("complete"), "idle: next run at 2030-01-02 03:00:00 UTC"},
		{changes{delay(time.Hour)}, waitingAfter("failed"), "down: "},
		{changes{delay(time.Hour), server}, waitingAfter("complete"), "down: "},
		{changes{delay(time.Second)}, waitingAfter("complete"), "down: "},
		{nil, crashing, "down: exit 3 (4 failures in a row)"},
	} {
		w := controltest.New(t)
		s := w.Create(controltest.Spec("it", c.spec...))
		for i, task := range c.tasks {
			task.ID, task.ServiceID, task.Revision, task.Slot, task.NodeID = fmt.Sprint("task", i), s.ID, s.Revision, 1, "node1"
			w.Put(&task)
		}
		o, err := serviceapi.Overview(w.Control, "it")
		if err != nil {
			t.Fatal(err)
		}
		if got := health.Summarize(o.Services[0]); !strings.HasPrefix(got.Health+": "+got.Reason, c.want) {
			t.Errorf("got %+v, want %q", got, c.want)
		}
	}
}

func TestFailedRunNeedsAttention(t *testing.T) {
	w := controltest.New(t)
	s := *w.Create(controltest.Spec("backup", func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		s.Labels = map[string]string{api.ScheduleLabel: "@daily"}
	}))
	s.Schedule = &api.Schedule{Until: s.Schedule.Until, Runs: []api.Run{{Iteration: 1, Result: api.RunFailed, Err: "exit 3"}}}
	w.Put(&s)
	o, err := serviceapi.Overview(w.Control, "backup")
	if err != nil {
		t.Fatal(err)
	}
	if got := health.Summarize(o.Services[0]); !got.NeedsAttention || !strings.Contains(got.Reason, "exit 3") {
		t.Errorf("got %+v, want a warning with the error of the run", got)
	}
}
