package docker

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/task"
)

// TestProbes checks that a container counts as starting until its health check passes, and that the worker is
// notified when probing ends.
func TestProbes(t *testing.T) {
	tests := []struct {
		name   string
		passes time.Duration // time until the health check passes
		hinted time.Duration
		want   task.Health // final result
	}{
		{name: "it is healthy early", passes: 200 * time.Millisecond, hinted: 200 * time.Millisecond, want: task.Healthy},
		{name: "the engine will tell", passes: time.Hour, hinted: 5 * time.Second, want: task.Starting},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newProbes(kernelNetwork{})
				defer p.close()
				begun := time.Now()
				hints := make(chan string, 1)
				p.setNotifier(func(taskID string) { hints <- taskID })
				check := &startIntervalCheck{
					until: begun.Add(5 * time.Second), every: 100 * time.Millisecond,
					passes: func(context.Context) bool { return time.Since(begun) >= tt.passes },
				}
				ask := func() task.Health {
					c := &task.Container{ID: "c", TaskID: "t", Health: task.Starting} // the health that the engine reports
					p.applyResult(c, check)
					return c.Health
				}
				if got := ask(); got != task.Starting {
					t.Errorf("at first: %q", got)
				}
				if id := <-hints; id != "t" {
					t.Errorf("hint at %q", id)
				}
				if after := time.Since(begun); after != tt.hinted {
					t.Errorf("hinted after %s, want %s", after, tt.hinted)
				}
				for range 2 { // asking again returns the same answer
					if got := ask(); got != tt.want {
						t.Errorf("in the end: %q, want %q", got, tt.want)
					}
				}
				p.applyResult(&task.Container{ID: "c"}, nil)
				if len(p.of) != 0 {
					t.Error("an ended container is remembered")
				}
			})
		})
	}
}

// TestProbeEnds checks that a container is no longer probed after it has exited.
func TestProbeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProbes(kernelNetwork{})
		defer p.close()
		var looks atomic.Int32
		p.applyResult(&task.Container{ID: "c"}, &startIntervalCheck{
			until: time.Now().Add(time.Hour), every: time.Second,
			passes: func(context.Context) bool { looks.Add(1); return false },
		})
		time.Sleep(2500 * time.Millisecond)
		p.applyResult(&task.Container{ID: "c"}, nil)
		time.Sleep(time.Minute)
		if n := looks.Load(); n != 3 {
			t.Errorf("%d looks", n)
		}
	})
}

// TestProbeEndsWithContainer checks that a readiness probe stops when its container exits or is removed, for
// whatever reason. An unresponsive engine is not evidence that the container has exited.
func TestProbeEndsWithContainer(t *testing.T) {
	inspect := func(e *Engine) error {
		_, err := e.Tasks.Inspect(t.Context(), "c")
		return err
	}
	died := events.Message{Action: events.ActionDie, Actor: events.Actor{ID: "c", Attributes: map[string]string{"exitCode": "0"}}}
	for name, tt := range map[string]struct {
		status int // the engine's HTTP status; 0 means that the engine closes the connection
		state  container.ContainerState
		do     func(*Engine) error
		goesOn bool
	}{
		"removed by others":     {http.StatusNotFound, "", inspect, false},
		"being removed":         {http.StatusOK, container.StateRemoving, inspect, false},
		"removed by this node":  {http.StatusOK, container.StateRunning, func(e *Engine) error { return e.Tasks.Remove(t.Context(), "c") }, false},
		"ended with the engine": {0, "", func(e *Engine) error { e.Tasks.ends.note(&died); return inspect(e) }, false},
		"the engine is down":    {0, "", inspect, true},
	} {
		t.Run(name, func(t *testing.T) {
			e := fakeEngineAt(t, "1.50", func(w http.ResponseWriter, r *http.Request) {
				if tt.status == 0 {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(tt.status)
				if r.Method == http.MethodGet {
					_ = json.NewEncoder(w).Encode(container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{ID: "c", State: &container.State{Status: tt.state}}})
				}
			})
			var probe context.Context
			begun := make(chan struct{})
			e.Tasks.probes.applyResult(&task.Container{ID: "c"}, &startIntervalCheck{until: time.Now().Add(time.Hour), passes: func(ctx context.Context) bool {
				probe = ctx
				close(begun)
				<-ctx.Done()
				return false
			}})
			<-begun
			err := tt.do(e)
			if ended := probe.Err() != nil; ended == tt.goesOn {
				t.Errorf("the probe has ended: %v; %v", ended, err)
			}
		})
	}
}

func TestProofOf(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	in := func(change func(*container.InspectResponse)) *container.InspectResponse {
		c := &container.InspectResponse{
			ContainerJSONBase: &container.ContainerJSONBase{ID: "c", State: &container.State{Running: true, StartedAt: time.Now().Format(time.RFC3339Nano)}},
			Config:            &container.Config{Labels: map[string]string{labelReadyPorts: port, labelReadyWithin: "5s"}},
			NetworkSettings:   &container.NetworkSettings{Networks: map[string]*network.EndpointSettings{"n": {IPAddress: "127.0.0.1"}}},
		}
		change(c)
		return c
	}
	healthy := func(c *container.InspectResponse) {
		c.Config.Healthcheck = &container.HealthConfig{Test: []string{"CMD-SHELL", "true"}, StartPeriod: time.Minute}
		c.State.Health = &container.Health{Status: container.Starting}
	}
	for name, tt := range map[string]struct {
		change func(*container.InspectResponse)
		want   bool // whether the container has a readiness condition
	}{
		"a published port":          {func(*container.InspectResponse) {}, true},
		"it has ended":              {func(c *container.InspectResponse) { c.State.Running = false }, false},
		"no port":                   {func(c *container.InspectResponse) { c.Config.Labels = nil }, false},
		"somebody's network":        {func(c *container.InspectResponse) { c.NetworkSettings.Networks = nil }, false},
		"its health check tells":    {healthy, false},
		"with an emulated interval": {func(c *container.InspectResponse) { healthy(c); c.Config.Labels[labelStartInterval] = "1s" }, true},
	} {
		p := newProbes(kernelNetwork{}).conditionOf(nil, in(tt.change))
		if (p != nil) != tt.want {
			t.Errorf("%s: %v", name, p)
		}
		if name != "a published port" {
			continue
		}
		if _, final := p.look(t.Context()); !final {
			t.Errorf("port %s is open, and not seen so", port)
		}
	}
	_ = l.Close()
	if _, final := newProbes(kernelNetwork{}).conditionOf(nil, in(func(*container.InspectResponse) {})).look(t.Context()); final {
		t.Errorf("port %s is closed, and seen as open", port)
	}
}
