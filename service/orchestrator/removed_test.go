package orchestrator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestRemovedOnDeadNode covers a task that is removed while its node is down, and that may therefore still be
// running. The task must keep its IP address until the node reports that the task has stopped, or until the
// task is orphaned.
func TestRemovedOnDeadNode(t *testing.T) {
	for name, back := range map[string]bool{"the node returns": true, "it never does": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(2, "v1", published)
				w.wait(time.Second)
				lost := w.tasks(func(t *api.Task) bool { return t.NodeID == "n1" })[0]
				w.down("n1")
				w.wait(time.Second)
				w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
				w.wait(time.Minute)
				all := w.tasks(nil)
				if len(all) != 1 || all[0].ID != lost.ID || all[0].DesiredState != swarm.TaskStateRemove || len(taskLeases(all[0])) == 0 {
					t.Fatalf("what may still run is forgotten%s", w.dump())
				}
				w.expectQuiet()
				w.create(40, "v1", published)
				w.wait(5 * time.Second)
				for _, task := range w.tasks(func(t *api.Task) bool { return t.ID != lost.ID }) {
					if task.Networks[0].Addr == lost.Networks[0].Addr {
						t.Errorf("its address was given away%s", w.dump())
					}
				}
				w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
				if back {
					w.setNode("n1", func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateReady}, time.Now()) })
					w.wait(time.Minute)
				} else {
					w.wait(orphanAfter)
				}
				if v := w.store.View(); v.Tasks.Len() != 0 || v.Revisions.Len() != 0 {
					t.Errorf("%d tasks and %d revisions are left%s", v.Tasks.Len(), v.Revisions.Len(), w.dump())
				}
			})
		})
	}
}

// TestRemovalOfADeadNodeEndsItsTasks covers tasks that were replaced before their node was removed. If they stayed
// "running", everything that waits for the exit of a service's tasks would wait forever.
func TestRemovalOfADeadNodeEndsItsTasks(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(2, "v1", published)
		w.wait(time.Second)
		w.down("n1")
		w.wait(time.Minute)
		w.expectRunning("1:1 2:1")
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindNode, "n1") })
		w.wait(time.Second)
		left := w.tasks(func(t *api.Task) bool { return t.NodeID == "n1" })
		if len(left) != 1 || left[0].Status.State != swarm.TaskStateOrphaned {
			t.Fatalf("the task of the removed node has not ended%s", w.dump())
		}
		w.expectRunning("1:1 2:1")
		w.expectQuiet()
	})
}

// TestLongHistory checks that a task history of any size is deleted along with its service, after the running
// tasks have been told to stop.
func TestLongHistory(t *testing.T) {
	const ended = 7000
	inWorld(t, 1, func(w *world) {
		w.create(1, "v1")
		w.wait(time.Second)
		w.depose()
		for i := 0; i < ended; i += 500 {
			w.update(func(tx *store.Tx) error {
				for j := range 500 {
					task := &api.Task{
						Meta: api.Meta{ID: fmt.Sprint("old", i+j)}, ServiceID: "web", Revision: "web-1", Slot: 1, NodeID: "n1",
						DesiredState: swarm.TaskStateShutdown,
						Status:       swarm.TaskStatus{State: swarm.TaskStateFailed, Err: strings.Repeat("x", 300)},
					}
					if err := tx.Put(task); err != nil {
						return err
					}
				}
				return tx.Delete(api.KindService, "none")
			})
		}
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		w.lead()
		w.wait(stops + time.Second)
		if n := w.store.View().Tasks.Len(); n != 0 {
			t.Errorf("%d tasks are left", n)
		}
	})
}

// TestRollbackToWhatIsGone covers a failed update where the previous spec needs an object, such as a network
// or secret, that has been removed. The update must pause with that reason instead of rolling back to tasks
// that cannot run.
func TestRollbackToWhatIsGone(t *testing.T) {
	for says, needs := range map[string]option{
		"network gone not found": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "gone"}}
		},
		"secret key not found": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "gone", SecretName: "key"}}
		},
		"config conf not found": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Configs = []*swarm.ConfigReference{{ConfigID: "gone", ConfigName: "conf"}}
		},
	} {
		t.Run(says, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.fate = badV2("crash 1s")
				w.create(1, "v1", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}))
				w.wait(time.Second)
				// Add the reference to the spec directly, as if the missing object had existed until now.
				w.update(func(tx *store.Tx) error {
					s, _ := tx.Services.Get("web")
					s = api.Clone(s)
					c := *s.Spec.TaskTemplate.ContainerSpec
					s.Spec.TaskTemplate.ContainerSpec = &c
					needs(&s.Spec)
					return tx.Put(s)
				})
				w.change("v2", func(s *swarm.ServiceSpec) { s.TaskTemplate.Networks = nil })
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStatePaused, "rolling back is not possible: "+says)
				w.expectQuiet()
			})
		})
	}
}
