package serviceapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control/controltest"
	"shoal/service/health"
	"shoal/service/serviceapi"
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
