package docker

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// routedTask is a container with a passing health check on a node in simulated time.
type routedTask struct {
	*probes
	in             *container.InspectResponse
	listens, state atomic.Value
	must           []uint16
	hints          atomic.Int32
}

func withRoutedTask(t *testing.T, must []uint16, test func(*routedTask)) {
	synctest.Test(t, func(*testing.T) {
		r := &routedTask{probes: newProbes(kernelNetwork{}), must: must}
		defer r.close()
		r.in = &container.InspectResponse{
			ContainerJSONBase: &container.ContainerJSONBase{State: &container.State{StartedAt: time.Now().Format(time.RFC3339Nano)}},
			Config:            &container.Config{},
		}
		r.listens.Store("127.0.0.11:41000")
		r.route("80")
		r.setNotifier(func(string) { r.hints.Add(1) })
		r.sockets.useState(func() *api.NodeState { return r.state.Load().(*api.NodeState) })
		r.sockets.listeners = func(int, string) ([]netip.AddrPort, error) { return socketsAt(r.listens.Load().(string)), nil }
		r.routes.dial = func(context.Context, []string, uint16) portState { return refuses }
		test(r)
	})
}

// route gives the task's service a route to a port, or no route if port is "".
func (r *routedTask) route(port string) {
	t := &api.Task{ServiceID: "s1", DesiredState: swarm.TaskStateRunning, MustListen: r.must}
	t.Networks = []api.Attachment{{NetworkID: "in", Addr: netip.MustParsePrefix("10.0.0.5/24")}}
	e := &api.Endpoint{ServiceID: "s1", ServiceName: "web"}
	if port != "" {
		e.HTTP = map[string]string{"shoal.http": "web.test", "shoal.http.port": port}
	}
	r.state.Store(&api.NodeState{
		Tasks:     map[string]*api.Assignment{"t1": {Task: t, Revision: &api.Revision{}}},
		Endpoints: map[string]*api.Endpoint{"s1": e},
		Networks:  map[string]*api.Network{"in": {Spec: swarm.NetworkSpec{Ingress: true}}},
	})
}

func (r *routedTask) inspect() *task.Container {
	c := &task.Container{TaskID: "t1", Phase: task.Running, PID: 7, Health: task.Healthy}
	r.routes.addFindings(context.Background(), c, r.in, nil)
	return c
}

func (r *routedTask) want(t *testing.T, health task.Health, want string) {
	t.Helper()
	c := r.inspect()
	p := c.Listening.Route
	got := fmt.Sprintf("open %v closed %v others %v loopback %v overdue %v", p.Open, p.Closed, p.Others, p.Loopback, p.Overdue)
	if got != want || c.Health != health {
		t.Errorf("got health %v, %s\nwant health %v, %s", c.Health, got, health, want)
	}
}

func TestRouteOfSlowTask(t *testing.T) {
	withRoutedTask(t, []uint16{80}, func(r *routedTask) {
		r.want(t, task.Starting, "open [] closed [80] others [] loopback [] overdue false")
		time.Sleep(4 * time.Minute)
		r.want(t, task.Starting, "open [] closed [80] others [] loopback [] overdue false")
		r.listens.Store("[::]:80")
		time.Sleep(2 * routeProbeMax)
		if n := r.hints.Load(); n != 1 {
			t.Errorf("the worker got %d hints, want 1", n)
		}
		r.want(t, task.Healthy, "open [80] closed [] others [] loopback [] overdue false")
	})
}

func TestExposedAndPublishedPortIsNamedOnce(t *testing.T) {
	withRoutedTask(t, []uint16{80, api.ExposedPort}, func(r *routedTask) {
		r.in.Config.ExposedPorts = nat.PortSet{"80/tcp": {}}
		r.inspect()
		time.Sleep(10 * time.Minute)
		if got, want := r.inspect().PortError, "no connection accepted on port 80"; got != want {
			t.Errorf("the error is %q, want %q", got, want)
		}
	})
}

func TestRouteToLoopback(t *testing.T) {
	withRoutedTask(t, []uint16{80}, func(r *routedTask) {
		r.listens.Store("127.0.0.1:80 127.0.0.11:41000")
		r.want(t, task.Starting, "open [] closed [80] others [] loopback [80] overdue false")
		time.Sleep(startedWithin)
		r.want(t, task.Starting, "open [] closed [80] others [] loopback [80] overdue false")
		time.Sleep(otherPortWithin - startedWithin)
		r.want(t, task.Healthy, "open [] closed [80] others [] loopback [80] overdue true")
		if r.inspect().PortError == "" {
			t.Error("the task has no error")
		}
	})
}

// TestRouteChanges changes the port of a running task's route. Other ports that the task opens later must not
// change its status, because each change is a write for the managers.
func TestRouteChanges(t *testing.T) {
	withRoutedTask(t, nil, func(r *routedTask) {
		r.listens.Store("0.0.0.0:80")
		r.want(t, task.Healthy, "open [80] closed [] others [] loopback [] overdue false")
		time.Sleep(time.Hour)
		synctest.Wait() // The watcher wakes at the same instant, and must have looked before the route changes.
		r.route("81")
		r.want(t, task.Healthy, "open [] closed [81] others [80] loopback [] overdue true")
		r.listens.Store("0.0.0.0:80 0.0.0.0:50000")
		time.Sleep(time.Hour)
		if n := r.hints.Load(); n != 0 {
			t.Errorf("the worker got %d hints, want none", n)
		}
		r.route("80")
		r.want(t, task.Healthy, "open [80] closed [] others [] loopback [] overdue false")
	})
}

// TestRouteLosesItsPort removes the port from the route of a running task, whose container was created
// without the need for the image's exposed port.
func TestRouteLosesItsPort(t *testing.T) {
	withRoutedTask(t, nil, func(r *routedTask) {
		r.in.Config.ExposedPorts = nat.PortSet{"80/tcp": {}}
		r.listens.Store("0.0.0.0:80")
		r.want(t, task.Healthy, "open [80] closed [] others [] loopback [] overdue false")
		state := *r.state.Load().(*api.NodeState)
		state.Endpoints = map[string]*api.Endpoint{"s1": {ServiceID: "s1", ServiceName: "web", HTTP: map[string]string{"shoal.http": "web.test"}}}
		r.state.Store(&state)
		r.want(t, task.Healthy, "open [80] closed [] others [] loopback [] overdue false")
		if port := r.inspect().Exposed; port != 80 {
			t.Errorf("the reverse proxy gets port %d, want 80", port)
		}
	})
}

// TestUnhealthyBeforeListening checks that waiting for a port does not hide a failed health check.
func TestUnhealthyBeforeListening(t *testing.T) {
	withRoutedTask(t, []uint16{80}, func(r *routedTask) {
		c := &task.Container{TaskID: "t1", Phase: task.Running, PID: 7, Health: task.Unhealthy}
		if r.routes.addFindings(context.Background(), c, r.in, nil); c.Health != task.Unhealthy {
			t.Errorf("health %v", c.Health)
		}
	})
}

func TestNoRouteNoWatcher(t *testing.T) {
	withRoutedTask(t, nil, func(r *routedTask) {
		r.route("")
		if c := r.inspect(); c.Listening != nil || len(r.routes.of) > 0 {
			t.Errorf("a task without routes is checked: %+v", c.Listening)
		}
	})
}

func TestRouteTimeout(t *testing.T) {
	closed := func(others ...uint16) *api.RouteProbe { return &api.RouteProbe{Closed: []uint16{8080}, Others: others} }
	for name, c := range map[string]struct {
		start routeStart
		want  time.Duration
	}{
		"listens nowhere yet":       {routeStart{found: closed(), healthy: true}, listenWithin},
		"on the exposed port":       {routeStart{found: closed(80), exposed: []uint16{80}}, usualPortWithin},
		"on the former port":        {routeStart{found: closed(80), former: 80, expected: true}, usualPortWithin},
		"management port first":     {routeStart{found: closed(9000), exposed: []uint16{8080, 9000}}, otherPortWithin},
		"as earlier tasks did":      {routeStart{found: closed(9000), exposed: []uint16{9000}, expected: true}, listenWithin},
		"with a long monitor time":  {routeStart{found: closed(80), former: 80, monitor: time.Minute}, time.Minute},
		"with a start timeout":      {routeStart{found: closed(80), former: 80, startTimeout: time.Hour}, time.Hour},
		"the route has no port":     {routeStart{found: &api.RouteProbe{Closed: []uint16{api.ExposedPort}}}, 0},
		"only on 127.0.0.1":         {routeStart{found: &api.RouteProbe{Closed: []uint16{80}, Loopback: []uint16{80}}}, startedWithin},
		"healthy on the wrong port": {routeStart{found: closed(80), healthy: true}, startedWithin},
	} {
		if got := c.start.timeout(); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
