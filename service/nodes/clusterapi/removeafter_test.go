package clusterapi_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// spotWorld is a test cluster whose leader automatically removes nodes that stay down.
type spotWorld struct {
	*controltest.World
	partitioned atomic.Bool
}

// lead starts the leader's automatic node removal, and returns a function that stops it.
func (w *spotWorld) lead() (stop func()) {
	ctx, cancel := context.WithCancel(w.T.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = clusterapi.NodeRemover{Control: w.Control, Partitioned: w.partitioned.Load}.Run(ctx) })
	return func() { cancel(); running.Wait() }
}

// down adds a worker that is DOWN as of now and is labeled for removal after being down for one hour.
func (w *spotWorld) down(id string, changes ...func(*api.Node)) {
	n := &api.Node{Meta: api.Meta{ID: id}, Role: swarm.NodeRoleWorker}
	n.Spec.Role, n.Spec.Labels = swarm.NodeRoleWorker, map[string]string{api.RemoveAfterLabel: "1h"}
	n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now())
	for _, change := range changes {
		change(n)
	}
	w.Put(n)
}

func (w *spotWorld) set(id string, state swarm.NodeState) {
	n, _ := w.View().Nodes.Get(id)
	n = api.Clone(n)
	n.SetStatus(swarm.NodeStatus{State: state}, time.Now())
	w.Put(n)
}

// after advances the simulated time by d, and checks that the remaining workers are the expected workers.
func (w *spotWorld) after(d time.Duration, want ...string) {
	w.T.Helper()
	time.Sleep(d)
	synctest.Wait()
	var got []string
	for n := range w.View().Nodes.All() {
		if n.ID != "node1" {
			got = append(got, n.ID)
		}
	}
	if !slices.Equal(got, want) {
		w.T.Fatalf("nodes %q, want %q", got, want)
	}
}

func TestRemoveAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &spotWorld{World: controltest.New(t)}
		defer w.lead()()
		w.down("back")
		w.down("gone")
		w.down("plain", func(n *api.Node) { n.Spec.Labels = nil })
		w.down("silent", func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateUnknown}, time.Now()) })
		_, since := controltest.Audited(t, w.Control, 0)
		w.after(time.Hour-time.Second, "back", "gone", "plain", "silent")
		w.set("back", swarm.NodeStateReady)
		w.set("back", swarm.NodeStateDown)
		w.after(time.Second, "back", "plain")
		if entries, _ := controltest.Audited(t, w.Control, since); len(entries) != 2 || !strings.Contains(entries[0], "remove node gone") {
			t.Errorf("audit log: %q", entries)
		}
		w.after(time.Hour, "plain")
	})
}

func TestRemoveAfterKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &spotWorld{World: controltest.New(t)}
		defer w.lead()()
		w.down("edge", func(n *api.Node) { n.Spec.Labels[api.StayLabel] = "true" })
		w.down("empty", func(n *api.Node) { n.Spec.Labels[api.StayLabel] = "true" })
		w.down("home")
		w.down("manager", func(n *api.Node) { n.Spec.Role = swarm.NodeRoleManager })
		w.down("till")
		volume := &api.Volume{Meta: api.Meta{ID: "v"}, Name: "data", Home: "home"}
		web, till := &api.Service{Meta: api.Meta{ID: "web"}}, &api.Service{Meta: api.Meta{ID: "till"}}
		web.Spec.Name, till.Spec.Name, till.Spec.Labels = "web", "till", map[string]string{api.StayLabel: "true"}
		task := func(service, node string) *api.Task {
			w.Put(&api.Revision{Meta: api.Meta{ID: service}, ServiceID: service})
			return &api.Task{
				Meta: api.Meta{ID: service}, ServiceID: service, Revision: service, Slot: 1, NodeID: node,
				DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
			}
		}
		w.Put(volume, web, till, task("web", "edge"), task("till", "till"))
		w.after(2*time.Hour, "edge", "home", "manager", "till")
		for id, want := range map[string]string{"edge": "task web.1 stays", "home": "home node (primary) of volume data", "manager": "is a manager", "till": "task till.1 stays"} {
			if n, _ := w.View().Nodes.Get(id); !strings.Contains(clusterapi.WhyKept(w.View(), n), want) {
				t.Errorf("%s is kept as %q", id, clusterapi.WhyKept(w.View(), n))
			}
		}
		volume, _ = w.View().Volumes.Get("v")
		volume = api.Clone(volume)
		volume.Home = "node1"
		w.Put(volume)
		w.after(10*time.Second, "edge", "manager", "till")
	})
}

// TestRemoveAfterWaitsForNodesToReconnect checks that a new leader gives nodes time to reconnect before
// removing them. A node that is due for removal may have come back while the cluster had no leader.
func TestRemoveAfterWaitsForNodesToReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &spotWorld{World: controltest.New(t)}
		stop := w.lead()
		w.down("a")
		w.after(30*time.Minute, "a")
		w.down("b")
		stop()
		w.after(40*time.Minute, "a", "b")
		defer w.lead()()
		w.after(59*time.Second, "a", "b")
		w.after(time.Second, "b")

		w.partitioned.Store(true)
		w.after(2*time.Hour+time.Second, "b")
		w.partitioned.Store(false)
		w.after(50*time.Second, "b")
		w.after(10 * time.Second)
	})
}
