package orchestrator

import (
	"reflect"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func stay(value string) option {
	return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.StayLabel: value} }
}

// withEdge runs a service on three nodes, of which n1 has the shoal.stay label, and takes n1 down. It passes
// the task on n1 to f.
func withEdge(t *testing.T, replicas uint64, options []option, f func(w *world, task *api.Task)) {
	t.Helper()
	inWorld(t, 3, func(w *world) {
		for _, id := range []string{"n1", "n2", "n3"} {
			w.setNode(id, func(n *api.Node) { n.Features = api.Features() })
		}
		w.setNode("n1", func(n *api.Node) { n.Spec.Labels = map[string]string{api.StayLabel: "true"} })
		w.create(replicas, "v1", append(options, published)...)
		w.wait(time.Minute)
		there := w.tasks(func(t *api.Task) bool { return t.NodeID == "n1" && isRunning(t) })
		if len(there) != 1 {
			t.Fatalf("%d tasks on n1%s", len(there), w.dump())
		}
		w.nodeDown("n1", false)
		w.wait(time.Minute)
		f(w, there[0])
	})
}

// expectStaying checks that a task is unchanged and is the only task in its slot.
func (w *world) expectStaying(was *api.Task) {
	w.t.Helper()
	slot := w.tasks(func(t *api.Task) bool { return keyOf(t) == keyOf(was) && (t.ID == was.ID || t.Expected()) })
	if len(slot) != 1 || slot[0].ID != was.ID || !isRunning(slot[0]) || !reflect.DeepEqual(slot[0].Networks, was.Networks) {
		w.t.Fatalf("the task on %s did not stay%s", was.NodeID, w.dump())
	}
}

func (w *world) expectReplaced(was *api.Task) {
	w.t.Helper()
	slot := w.tasks(func(t *api.Task) bool { return t.Slot == was.Slot && isRunning(t) })
	if len(slot) != 1 || slot[0].NodeID == was.NodeID {
		w.t.Fatalf("the task on %s was not replaced%s", was.NodeID, w.dump())
	}
}

func everywhere(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }

// TestTaskStays tests a task that is configured to stay on its node while the node is down. The task must be
// neither replaced nor orphaned, an update must complete without waiting for it, and it must be updated when
// its node comes back.
func TestTaskStays(t *testing.T) {
	for name, c := range map[string]struct {
		replicas uint64
		options  []option
	}{
		"replicated":  {3, nil},
		"one replica": {1, nil},
		"start first": {3, []option{updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1})}},
		"global":      {3, []option{everywhere}},
	} {
		t.Run(name, func(t *testing.T) {
			withEdge(t, c.replicas, c.options, func(w *world, task *api.Task) {
				updated := func(want uint64) {
					t.Helper()
					if got := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == "web-2" }); uint64(len(got)) != want {
						t.Fatalf("%d tasks are updated, want %d%s", len(got), want, w.dump())
					}
				}
				w.wait(2 * orphanAfter)
				w.expectStaying(task)
				w.nodeBack("n1")
				w.wait(time.Minute)
				w.expectStaying(task)

				w.nodeDown("n1", false)
				w.change("v2")
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStateCompleted, "update completed; 1 task is updated when its node is back")
				w.expectStaying(task)
				updated(c.replicas - 1)
				w.expectQuiet()

				w.nodeBack("n1")
				w.wait(time.Minute)
				updated(c.replicas)
				if st := w.service().UpdateStatus; st.State != swarm.UpdateStateCompleted || st.Message != "update completed" {
					t.Errorf("update status %+v", st)
				}
				w.expectQuiet()
			})
		})
	}
}

// TestStayingTaskIsReleased tests the events after which a task no longer stays on its down node, such as
// draining or removing the node.
func TestStayingTaskIsReleased(t *testing.T) {
	for name, release := range map[string]func(w *world){
		"drain": func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		},
		"node rm":           func(w *world) { w.update(func(tx *store.Tx) error { return tx.Delete(api.KindNode, "n1") }) },
		"leave":             func(w *world) { w.setNode("n1", func(n *api.Node) { n.Status.Message = api.NodeLeft }) },
		"label of the node": func(w *world) { w.setNode("n1", func(n *api.Node) { n.Spec.Labels = nil }) },
		"label of the service": func(w *world) {
			s := api.Clone(w.service())
			stay("false")(&s.Spec)
			w.update(func(tx *store.Tx) error { return tx.Put(s) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEdge(t, 3, nil, func(w *world, task *api.Task) {
				w.expectStaying(task)
				release(w)
				w.wait(time.Minute)
				w.expectReplaced(task)
				w.expectQuiet()
			})
		})
	}
}

func TestServiceStaysOnAnyNode(t *testing.T) {
	withEdge(t, 3, []option{stay("true")}, func(w *world, _ *api.Task) {
		task := w.tasks(func(t *api.Task) bool { return t.NodeID == "n2" })[0]
		w.nodeDown("n2", false)
		w.wait(time.Hour)
		w.expectStaying(task)
		if moves := Balance(w.store.View(), []*api.Service{w.service()}); len(moves) > 0 {
			t.Errorf("rebalancing moves %+v", moves)
		}
	})
}

func TestExclusiveTaskDoesNotStay(t *testing.T) {
	labels := func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.StayLabel: "true", api.ExclusiveLabel: "true", api.LeaseLabel: "2m"}
	}
	withEdge(t, 1, []option{labels}, func(w *world, task *api.Task) {
		w.wait(3 * time.Minute)
		w.expectReplaced(task)
	})
}

// TestScaleDownSparesStayingTask checks that scaling down removes a task that stays on a down node last,
// regardless of its slot number.
func TestScaleDownSparesStayingTask(t *testing.T) {
	withEdge(t, 3, []option{stay("true")}, func(w *world, _ *api.Task) {
		w.nodeBack("n1")
		last := w.tasks(isRunning)[2]
		w.nodeDown(last.NodeID, false)
		w.scale(1)
		w.wait(time.Minute)
		w.expectRunning("3:1")
		w.expectStaying(last)
		w.scale(0)
		w.wait(time.Minute)
		w.nodeBack(last.NodeID)
		w.wait(time.Minute)
		if left := w.tasks(nil); len(left) > 0 {
			t.Errorf("tasks are left%s", w.dump())
		}
	})
}

// TestNodeGoesDownInUpdate takes down the node of a task that must stay on it, during an update. A
// replacement task that is not running yet must be dropped, and the update must complete.
func TestNodeGoesDownInUpdate(t *testing.T) {
	startFirst := updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst})
	withEdge(t, 1, []option{startFirst}, func(w *world, task *api.Task) {
		w.nodeBack("n1")
		w.mu.Lock()
		w.fate = func(*api.Task, string) string { return "never" }
		w.mu.Unlock()
		w.change("v2")
		w.wait(time.Second)
		w.nodeDown("n1", false)
		w.wait(time.Minute)
		w.expectStaying(task)
		w.expectUpdate(swarm.UpdateStateCompleted, "1 task is updated")
		w.expectQuiet()
	})
}
