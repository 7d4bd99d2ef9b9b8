package serviceapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestOverview(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	w.Put(n)
	task := func(state swarm.TaskState, node, problem string, more ...func(*api.Task)) *api.Task {
		one := &api.Task{Slot: 1, NodeID: node, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Err: problem}}
		for _, f := range more {
			f(one)
		}
		return one
	}
	for i, c := range []struct {
		name      string
		task      *api.Task
		change    func(*api.Service)
		condition api.Condition
		why       string
	}{
		{"runs", task(swarm.TaskStateRunning, "node1", ""), nil, api.Healthy, ""},
		{"starts", task(swarm.TaskStatePreparing, "node1", ""), nil, api.Updating, ""},
		{"nowhere", task(swarm.TaskStatePending, "", "no suitable node"), nil, api.Waiting, "no suitable node"},
		{"crashes", task(swarm.TaskStatePending, "", "task: non-zero exit (1)", func(t *api.Task) { t.Failures = 2 }), nil, api.Failing, "task: non-zero exit (1)"},
		{"sick", task(swarm.TaskStateRunning, "node1", "", func(t *api.Task) { t.Unhealthy = true }), nil, api.Failing, "its health check fails"},
		{"old", task(swarm.TaskStateFailed, "node1", "task: non-zero exit (1)", func(t *api.Task) { t.DesiredState = swarm.TaskStateShutdown }), nil, api.Healthy, ""},
		{"paused", task(swarm.TaskStateRunning, "node1", ""), func(s *api.Service) {
			rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: "task 1 failed"}, nil)
		}, api.Waiting, "the update is paused: task 1 failed. Go on with another update, or back with a rollback"},
		{"stopped", task(swarm.TaskStateShutdown, "node1", "", func(t *api.Task) { t.DesiredState = swarm.TaskStateShutdown }), func(s *api.Service) {
			s.Spec.Labels = api.SetStopped(s.Spec.Labels, true)
		}, api.Stopped, ""},
	} {
		s := api.Clone(w.Create(controltest.Spec(c.name)))
		if c.change != nil {
			c.change(s)
			w.Put(s)
		}
		c.task.ID, c.task.ServiceID, c.task.Revision = fmt.Sprint("task", i), s.ID, s.Revision
		w.Put(c.task)
		o, err := serviceapi.Overview(w.Control, c.name)
		if err != nil || len(o.Services) != 1 {
			t.Fatalf("%s: %+v, %v", c.name, o, err)
		}
		if got := o.Services[0]; got.Condition != c.condition || got.Why != c.why {
			t.Errorf("%s is %s (%s), want %s (%s)", c.name, got.Condition, got.Why, c.condition, c.why)
		}
	}
	limited, err := serviceapi.Overview(w.LimitedTo("shop"), "")
	if err != nil || len(limited.Services) != 0 {
		t.Errorf("somebody limited to a stack sees services of others: %+v, %v", limited.Services, err)
	}
}

func TestOverviewShowsPolicyWarningsToEveryRole(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Policy("registries", api.PolicySpec{Registries: []string{"ghcr.io/acme"}, Mode: api.PolicyWarn})
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	for who, c := range map[string]*control.Control{
		"admin":          w.Control,
		"view":           w.WithToken(api.TokenRequest{Role: access.View}),
		"deploy in shop": w.LimitedTo("shop"),
	} {
		o, err := serviceapi.Overview(c, "shop_web")
		if err != nil || o.Services[0].Condition != api.Warned {
			t.Errorf("%s: %+v, %v", who, o.Services, err)
		}
	}
}

// BenchmarkOverview measures building the overview of 1,000 services with 10,000 tasks.
func BenchmarkOverview(b *testing.B) {
	w := controltest.New(b)
	for i := range 1000 {
		s := &api.Service{Meta: api.Meta{ID: fmt.Sprint("s", i), CreatedAt: time.Now()}, Spec: controltest.Spec(fmt.Sprint("service", i))}
		objects := []api.Object{s}
		for slot := range 10 {
			objects = append(objects, &api.Task{
				Meta: api.Meta{ID: fmt.Sprint("t", i, ".", slot)}, ServiceID: s.ID, Slot: slot + 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning,
				Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
			})
		}
		w.Put(objects...)
	}
	for b.Loop() {
		if o, err := serviceapi.Overview(w.Control, ""); err != nil || len(o.Services) != 1000 {
			b.Fatal(err)
		}
	}
}
