package docker

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/task"
)

// TestEarlyHealthCheck checks when a container whose engine has no result yet becomes healthy or unhealthy.
func TestEarlyHealthCheck(t *testing.T) {
	const never, step = time.Hour, 50 * time.Millisecond
	for name, tt := range map[string]struct {
		startInterval time.Duration
		// The container listens from the first time on. Its check passes between the other two.
		listens, passes, fails time.Duration
		want                   map[time.Duration]task.Health
	}{
		"early failures do not count": {passes: 4 * time.Second, fails: never, want: map[time.Duration]task.Health{
			3900 * time.Millisecond: task.Starting, 4600 * time.Millisecond: task.Healthy, 5 * time.Minute: task.Healthy,
		}},
		"a temporary server without a port": {listens: 8 * time.Second, fails: never, want: map[time.Duration]task.Health{
			7900 * time.Millisecond: task.Starting, 8500 * time.Millisecond: task.Healthy,
		}},
		"the user's start interval": {startInterval: 10 * time.Second, passes: step, fails: never, want: map[time.Duration]task.Health{
			9 * time.Second: task.Starting, 11 * time.Second: task.Healthy,
		}},
		"failures after a success": {fails: time.Second, want: map[time.Duration]task.Health{
			step: task.Healthy, 89 * time.Second: task.Healthy, 91 * time.Second: task.Unhealthy,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newProbes(kernelNetwork{})
				defer p.close()
				var hints atomic.Int32
				p.setNotifier(func(string) { hints.Add(1) })
				begun := time.Now()
				check := &earlyCheck{
					started: begun, startInterval: tt.startInterval, interval: 30 * time.Second, retries: 3,
					isListening: func() bool { return time.Since(begun) >= tt.listens },
					passes:      func(context.Context) bool { return time.Since(begun) >= tt.passes && time.Since(begun) < tt.fails },
				}
				c := &task.Container{ID: "c", TaskID: "t"}
				p.applyResult(c, check)
				for _, at := range slices.Sorted(maps.Keys(tt.want)) {
					before := c.Health
					time.Sleep(at - time.Since(begun))
					p.applyResult(c, check)
					if wasHinted := hints.Swap(0) > 0; c.Health != tt.want[at] || wasHinted != (c.Health != before) {
						t.Errorf("after %s: %q, want %q; the worker was notified: %v", at, c.Health, tt.want[at], wasHinted)
					}
				}
				p.applyResult(c, nil)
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
		p.applyResult(&task.Container{ID: "c"}, &earlyCheck{
			startInterval: time.Second,
			passes:        func(context.Context) bool { looks.Add(1); return false },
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
			e.Tasks.probes.applyResult(&task.Container{ID: "c"}, &earlyCheck{passes: func(ctx context.Context) bool {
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
		"a health check":            {healthy, true},
		"the engine has a result":   {func(c *container.InspectResponse) { healthy(c); c.State.Health.Status = container.Healthy }, false},
		"the engine checks early":   {func(c *container.InspectResponse) { healthy(c); c.Config.Healthcheck.StartInterval = time.Second }, false},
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
