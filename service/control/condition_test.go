package control_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// TestStackIndex checks that the stack index changes when something that a deployment plan depends on
// changes, and only then.
func TestStackIndex(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Node{Meta: api.Meta{ID: "n"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	last := control.StackIndex(w.View(), "st")
	moves := func(what string, moved bool) {
		t.Helper()
		now := control.StackIndex(w.View(), "st")
		if (now != last) != moved {
			t.Errorf("%s: the index was %d and is %d", what, last, now)
		}
		last = now
	}
	mine := swarm.Annotations{Name: "st_a", Labels: map[string]string{api.StackLabel: "st"}}
	web := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "web:1"}}
	for _, step := range []struct {
		what  string
		moved bool
		do    func() error
	}{
		{"a service of another stack", false, func() error {
			_, err := serviceapi.Create(t.Context(), w.Control, swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "o_a", Labels: map[string]string{api.StackLabel: "o"}}, TaskTemplate: web}, "")
			return err
		}},
		{"a service", true, func() error {
			_, err := serviceapi.Create(t.Context(), w.Control, swarm.ServiceSpec{Annotations: mine, TaskTemplate: web}, "")
			return err
		}},
		{"a change of it", true, func() error {
			s, _ := w.View().Services.One(store.ByName, "st_a")
			spec := specs.Copy(s.Spec)
			spec.TaskTemplate.ContainerSpec.Image = "web:2"
			return serviceapi.Update(t.Context(), w.Control, "st_a", serviceapi.UpdateRequest{Version: s.Version, Spec: spec})
		}},
		{"a secret", true, func() error {
			_, err := secrets.CreateSecret(t.Context(), w.Control, swarm.SecretSpec{Annotations: mine, Data: []byte("x")})
			return err
		}},
		{"a config of nobody", false, func() error {
			_, err := secrets.CreateConfig(t.Context(), w.Control, controltest.Config("c", []byte("x")))
			return err
		}},
		{"a node that goes", true, func() error {
			w.Put(&api.Node{Meta: api.Meta{ID: "n"}, Status: swarm.NodeStatus{State: swarm.NodeStateDown}})
			return nil
		}},
		{"the end of the service", true, func() error { return serviceapi.Remove(t.Context(), w.Control, "st_a") }},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.what, err)
		}
		moves(step.what, step.moved)
	}
}

// TestCondition checks that only one of several deployments with the same precondition succeeds, despite
// unrelated concurrent writes.
func TestCondition(t *testing.T) {
	w := controltest.New(t)
	cond := control.Precondition{Stack: "st", Index: control.StackIndex(w.View(), "st")}
	const rivals = 20
	var all sync.WaitGroup
	errs := make([]error, 2*rivals)
	for i := range rivals {
		name := "s" + string(rune('a'+i))
		spec := swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: name, Labels: map[string]string{api.StackLabel: "st"}},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "web:1"}},
		}
		all.Go(func() {
			_, errs[i] = serviceapi.Create(control.WithPrecondition(t.Context(), cond), w.Control, spec, "")
		})
		all.Go(func() {
			_, errs[rivals+i] = secrets.CreateConfig(t.Context(), w.Control, controltest.Config(name, []byte("x")))
		})
	}
	all.Wait()
	through := 0
	for i, err := range errs {
		switch {
		case i >= rivals && err != nil:
			t.Errorf("without a condition: %v", err)
		case i < rivals && err == nil:
			through++
		case i < rivals && !strings.Contains(err.Error(), "the cluster has changed since the plan was made"):
			t.Error(err)
		}
	}
	if through != 1 || w.View().Services.Len() != 1 {
		t.Errorf("%d came through, and there are %d services", through, w.View().Services.Len())
	}
}

// TestConditionOfManySteps checks that if a request needs several transactions, only the first one checks the
// precondition.
func TestConditionOfManySteps(t *testing.T) {
	w := controltest.New(t)
	labels := map[string]string{api.StackLabel: "st"}
	if _, err := secrets.CreateSecret(t.Context(), w.Control, swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key", Labels: labels}, Data: []byte("one")}); err != nil {
		t.Fatal(err)
	}
	const users = 60 // more services than fit into one transaction
	for i := range users {
		w.Consumer("s"+string(rune('a'+i/26))+string(rune('a'+i%26)), "key", "")
	}
	replace := func(data string, index uint64) (endpoint.Replacement, error) {
		ctx := control.WithPrecondition(t.Context(), control.Precondition{Stack: "st", Index: index})
		return secrets.Replace(ctx, w.Control, api.KindSecret, "key", swarm.ConfigSpec{Data: []byte(data)}, secrets.MoveOthers)
	}
	before := control.StackIndex(w.View(), "st")
	r, err := replace(strings.Repeat("x", 400<<10), before)
	if err != nil || len(r.Services) != users {
		t.Fatalf("%d services moved, %v", len(r.Services), err)
	}
	if _, err := replace("three", before); err == nil || w.Uses("saa") == "three" {
		t.Fatalf("it has moved on since: %v", err)
	}
}
