package deploy

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/health"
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
		f := newFollower(&compose.Service{Spec: service.Spec}, applied{before: c.update}, map[string]bool{"c": true})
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

func TestWhoWaitsForCommands(t *testing.T) {
	operation := func(key, context string, verb Verb, after ...compose.Dependency) Operation {
		s := &compose.Service{Key: key, Build: &compose.Build{Context: context}, After: after}
		s.Spec.Labels = map[string]string{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: key}
		op := Operation{Verb: verb, Object: Object{Kind: api.KindService, Name: key}, service: s}
		if verb != VerbCreate {
			op.ID = key
		}
		return op
	}
	for verb, want := range map[Verb]string{VerbUpdate: "[worker new canary]", VerbCreate: "[worker canary]"} {
		web := operation("web", "app", verb, compose.Dependency{Key: "needed", Condition: compose.Started})
		web.service.Spec.Labels[api.BeforeLabel] = "migrate"
		canary := operation("canary", "next", VerbCreate)
		canary.service.Spec.Labels[api.CanaryOfLabel] = "web"
		var waiting []string
		for _, op := range waitForCommands([]Operation{
			web, operation("worker", "app", VerbUpdate), operation("new", "app", VerbCreate), operation("needed", "app", VerbUpdate),
			operation("unchanged", "app", VerbKeep), operation("other", "other", VerbUpdate), canary,
		}) {
			if n := len(op.service.After); n > 0 && op.service.After[n-1] == (compose.Dependency{Key: "web", Condition: prepared}) {
				waiting = append(waiting, op.Name)
			}
		}
		if got := fmt.Sprint(waiting); got != want {
			t.Errorf("%s web: %s wait, want %s", verb, got, want)
		}
	}
}
