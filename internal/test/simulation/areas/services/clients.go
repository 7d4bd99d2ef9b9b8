package services

import (
	"context"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// requestsPerSecond is enough for the limits of canaries and routes, which count from 20 requests on.
	requestsPerSecond = 4
	// wakeTime is how long the autoscaler may take without faults to give a service its first replica for a waiting client.
	wakeTime = 5 * time.Second
)

func (a *area) clientActions() []play.Action {
	return []play.Action{
		{Name: "service-wake", Weight: 4, Draw: onService(hasPrefix("sleepy"), drawWake), Do: a.wake},
		{Name: "service-load", Weight: 4, Draw: onService(hasPrefix("auto"), drawLoad), Do: load},
	}
}

// hasPrefix accepts the services of one of the kinds in drawCreate.
func hasPrefix(kind string) func(play.Service) bool {
	return func(s play.Service) bool { return strings.HasPrefix(s.Name, kind) }
}

// browse sends requests to all routes through random hosts, except to those of services that can scale to zero.
func browse(ctx context.Context, r *play.Run) {
	for world.Sleep(ctx, time.Second) {
		hosts := r.Hosts()
		mesh := hosts[r.IntN(len(hosts))].Mesh
		for _, s := range mesh.Table().HTTP {
			for i := 0; i < requestsPerSecond && s.Sleeper == nil; i++ {
				mesh.Request(s.ID)
			}
		}
	}
}

func drawWake(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("host", d.Host()).With("after", play.OneOf(d, "0s", "15s"))
}

// wake connects to a service that can scale to zero, and keeps trying as a waiting client does.
func (a *area) wake(r *play.Run, step story.Args) {
	time.Sleep(step.Duration("after"))
	name, h, began := step.Get("name"), r.Pick(step.Get("host")), time.Now()
	s, exists := serviceNamed(r, name)
	if !exists || h == nil {
		return
	}
	var answer world.Answer
	world.Until(wakeTime, func() bool {
		answer = h.Mesh.Request(s.ID)
		if len(s.Endpoint.Ports) > 0 && answer == (world.Answer{}) {
			answer = h.Mesh.Connect(uint16(s.Endpoint.Ports[0].PublishedPort))
		}
		return !answer.Waits
	})
	r.Tracef("a client of %s gets %+v from %s", name, answer, h.Name)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(r)
	isAsleep := api.Replicas(s.Spec.Mode) == 0 && !s.Settings().Stopped
	if !isAsleep || !isWorkingNode(r, h) || disturbedSince(r, began.Add(-detectionTime)) {
		return
	}
	r.Reach("checked: a client woke a service")
	if answer.Waits && a.changesSince(name, began) == 0 {
		r.Violationf("wake", "%s has no replica, although a client has waited for %s on %s", name, wakeTime, h.Name)
	}
}

func drawLoad(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("cpus", play.OneOf(d, 1, 2)).With("for", d.Between(15*time.Second, 30*time.Second))
}

// load spreads a load over the containers of a service for a while.
func load(r *play.Run, step story.Args) {
	spread := func(cpus float64) {
		running := r.Running(step.Get("name"))
		for _, c := range running {
			c.Host.Engine.SetLoad(c.ID, cpus/float64(len(running)))
		}
	}
	for end := time.Now().Add(step.Duration("for")); time.Now().Before(end); time.Sleep(2 * time.Second) {
		spread(float64(step.Int("cpus")))
	}
	spread(0)
}
