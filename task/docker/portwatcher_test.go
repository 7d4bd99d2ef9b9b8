package docker

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// publish makes the task one of a Compose project, whose service has an endpoint without routes.
func (r *routedTask) publish(e api.Endpoint) {
	r.ports.dial = func(context.Context, []string, uint16) portState { return refuses }
	revision := &api.Revision{}
	revision.Spec.Labels = map[string]string{api.ComposeLabel: "true"}
	t := &api.Task{ServiceID: "s1", DesiredState: swarm.TaskStateRunning, MustListen: r.must}
	r.state.Store(&api.NodeState{
		Tasks:     map[string]*api.Assignment{"t1": {Task: t, Revision: revision}},
		Endpoints: map[string]*api.Endpoint{"s1": &e},
	})
}

func (r *routedTask) inspectPorts() *task.Container {
	c := &task.Container{TaskID: "t1", Phase: task.Running, PID: 7, Health: task.Healthy}
	r.ports.addFindings(context.Background(), c, r.in, nil)
	r.nameOtherPorts(c)
	return c
}

func publishedTo(target uint16) []api.Port {
	return []api.Port{{Protocol: "tcp", Published: 8080, Target: target}}
}

func TestHealthyTaskMustOpenAServedPort(t *testing.T) {
	withRoutedTask(t, []uint16{80}, func(r *routedTask) {
		r.publish(api.Endpoint{Ports: publishedTo(80)})
		r.listens.Store("0.0.0.0:3000")
		r.inspectPorts()
		time.Sleep(listenWithin - time.Minute)
		if c := r.inspectPorts(); c.Health != task.Starting || !strings.HasSuffix(c.PortError, "; the task listens on port 3000") {
			t.Errorf("while the port is closed: %+v", c)
		}
		r.listens.Store("0.0.0.0:80")
		time.Sleep(2 * time.Second)
		if c := r.inspectPorts(); r.hints.Load() != 1 || c.Health != task.Healthy || c.PortError != "" || !slices.Equal(c.Listening.Open, []uint16{80}) {
			t.Errorf("after %d notifications: %+v", r.hints.Load(), c)
		}
	})
}

func TestWrongTargetIsOverdueSoon(t *testing.T) {
	withRoutedTask(t, nil, func(r *routedTask) {
		r.publish(api.Endpoint{Ports: publishedTo(80)})
		r.listens.Store("0.0.0.0:80")
		r.inspectPorts()
		time.Sleep(time.Hour)
		r.publish(api.Endpoint{Ports: publishedTo(81), FormerPorts: publishedTo(80)})
		want := &api.Listening{Open: []uint16{80}, Closed: []uint16{81}}
		for _, want.Overdue = range []bool{false, true} {
			if c := r.inspectPorts(); !c.Listening.Equal(want) || c.Health != task.Healthy {
				t.Errorf("health %v and %+v, want %+v", c.Health, c.Listening, want)
			}
			time.Sleep(startedWithin + time.Second)
		}
	})
}

func TestTaskWithoutPorts(t *testing.T) {
	withRoutedTask(t, nil, func(r *routedTask) {
		r.publish(api.Endpoint{})
		if c := r.inspectPorts(); !c.Listening.NoPorts {
			t.Errorf("with only the engine's resolver: %+v", c.Listening)
		}
		time.Sleep(10 * time.Second)
		r.listens.Store("0.0.0.0:8000")
		time.Sleep(time.Second)
		if hints := r.hints.Load(); hints != 1 || r.inspectPorts().Listening.NoPorts {
			t.Errorf("%d notifications after the task has begun to listen", hints)
		}
	})
}
