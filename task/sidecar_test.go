package task_test

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
)

// groupState returns a state in which "proxy" and "app" share the network of "vpn". Each task starts after the previous one.
func groupState(desired swarm.TaskState) *api.NodeState {
	s := &api.NodeState{ClusterID: cluster, Node: &api.Node{}, Tasks: map[string]*api.Assignment{}}
	var after []api.StartAfter
	for _, name := range []string{"vpn", "proxy", "app", "logs"} {
		t := &api.Task{Meta: api.Meta{ID: name}, ServiceID: name, Revision: name, Slot: 1, DesiredState: desired}
		t.Status.State = swarm.TaskStateAssigned
		if name != "vpn" {
			t.Sidecar = &api.SidecarTask{Owner: "vpn", Shares: api.SharedNamespaces{Network: name != "logs"}, After: after}
		}
		r := &api.Revision{Meta: api.Meta{ID: name}}
		r.Spec.Name, r.Spec.TaskTemplate.ContainerSpec = name, &swarm.ContainerSpec{Image: "x"}
		s.Tasks[name] = &api.Assignment{Task: t, Revision: r}
		after = append(after, api.StartAfter{Service: name})
	}
	return s
}

func expectCalls(t *testing.T, e *fake.Engine, op string, want ...string) {
	t.Helper()
	pass(time.Minute)
	for i, id := range want {
		want[i] = op + " " + id
	}
	if got := e.Calls(op); !slices.Equal(got, want) || e.Most(op) > 1 {
		t.Errorf("%s: %q with %d at once, want %q one after the other", op, got, e.Most(op), want)
	}
}

func withRunningGroup(t *testing.T, story func(t *testing.T, e *fake.Engine, m *managers, w *task.Worker)) {
	scenario(t, fake.Config{Start: time.Second, Stop: 8 * time.Second}, func(t *testing.T, e *fake.Engine, m *managers, w *task.Worker) {
		w.Set(groupState(swarm.TaskStateRunning))
		w.Online(true)
		expectCalls(t, e, "Start", "vpn", "proxy", "app", "logs")
		story(t, e, m, w)
	})
}

func TestGroupStopsInReverseOrder(t *testing.T) {
	withRunningGroup(t, func(t *testing.T, e *fake.Engine, _ *managers, w *task.Worker) {
		// The managers stop the owner first, and its sidecars in their next write.
		first := groupState(swarm.TaskStateRunning)
		first.Tasks["vpn"].Task.DesiredState = swarm.TaskStateShutdown
		w.Set(first)
		pass(100 * time.Millisecond)
		w.Set(groupState(swarm.TaskStateShutdown))
		expectCalls(t, e, "Stop", "logs", "app", "proxy", "vpn")
	})
}

func TestSidecarsStopWithoutOwner(t *testing.T) {
	withRunningGroup(t, func(t *testing.T, e *fake.Engine, m *managers, _ *task.Worker) {
		e.Exit("vpn", 1)
		expectCalls(t, e, "Stop", "app", "proxy")
		m.expect(t, "app", swarm.TaskStateShutdown, "")
		m.expect(t, "logs", swarm.TaskStateRunning, "")
	})
}

func TestGroupRestartsWithoutManagers(t *testing.T) {
	withRunningGroup(t, func(t *testing.T, e *fake.Engine, m *managers, w *task.Worker) {
		w.Online(false)
		e.Exit("vpn", 1)
		expectCalls(t, e, "Start", "vpn", "proxy", "app", "logs", "vpn", "proxy", "app")
		m.expect(t, "app", swarm.TaskStateRunning, "")
	})
}
