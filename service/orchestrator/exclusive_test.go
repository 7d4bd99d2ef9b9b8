package orchestrator

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

func exclusive(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.ExclusiveLabel: "true"} }

func leaseOf(d string) option {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.ExclusiveLabel: "true", api.LeaseLabel: d}
	}
}

func replicas(n uint64) option {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

// leaseFree is how long the leader waits before it treats an unrenewed lease of the default duration as free.
var leaseFree = api.LeaseTermsOf(&swarm.ServiceSpec{}).Free

// renewEvery is the interval at which the simulated nodes renew leases. It is also the precision of the times
// that these tests measure.
const renewEvery = 100 * time.Millisecond

// inExclusiveWorld runs a test in a simulated cluster whose nodes renew leases. The test fails if the task
// that holds the lease could run at the same time as another task.
func inExclusiveWorld(t *testing.T, nodes int, f func(w *world)) {
	inWorld(t, nodes, func(w *world) {
		ctx, cancel := context.WithCancel(w.t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		for n := range w.store.View().Nodes.All() {
			w.setNode(n.ID, func(n *api.Node) { n.Features = api.Features() })
		}
		wg.Go(func() {
			for range notify.Every(ctx, renewEvery) {
				leased := w.tasks(MayStillRun)
				for _, task := range leased {
					w.leader.Load().Renew(task.NodeID, []string{task.ID})
				}
				others := w.tasks(func(t *api.Task) bool { return t.Leased || t.Status.State == swarm.TaskStateRunning })
				if len(leased) > 0 && len(others) > 1 {
					w.t.Errorf("two tasks may run%s", w.dump())
					return
				}
			}
		})
		w.wait(0)
		f(w)
	})
}

// holder returns the task that holds the lease. It fails the test if that task is not running.
func (w *world) holder() *api.Task {
	w.t.Helper()
	all := w.tasks(MayStillRun)
	if len(all) != 1 || all[0].Status.State != swarm.TaskStateRunning {
		w.t.Fatalf("no task runs with the lease%s", w.dump())
	}
	return all[0]
}

func (w *world) expectHolder(want *api.Task, yes bool) {
	w.t.Helper()
	if got := w.holder(); (got.ID == want.ID) != yes {
		w.t.Fatalf("the task on %s has the lease; is that the earlier one: want %v%s", got.NodeID, yes, w.dump())
	}
}

func (w *world) expectSaid(text string) {
	w.t.Helper()
	if len(w.tasks(func(t *api.Task) bool { return strings.Contains(t.Status.Err, text) })) != 1 {
		w.t.Fatalf("not one task says %q%s", text, w.dump())
	}
}

func (w *world) setState(id string, state swarm.NodeState) {
	w.setNode(id, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: state}, time.Now()) })
}

func (w *world) delete(kind api.Kind, id string) {
	w.update(func(tx *store.Tx) error { return tx.Delete(kind, id) })
}

// replaceService removes the service, and stores another one with its first revision.
func (w *world) replaceService(s *api.Service) {
	w.delete(api.KindService, "web")
	w.update(func(tx *store.Tx) error {
		if err := tx.Put(&api.Revision{Meta: api.Meta{ID: s.Revision}, ServiceID: s.ID, Number: 1, Spec: s.Spec}); err != nil {
			return err
		}
		return tx.Put(s)
	})
}

func TestExclusiveLostNode(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(w *world, node string)
		says string
	}{
		"down":    {func(w *world, node string) { w.setState(node, swarm.NodeStateDown) }, " is down"},
		"removed": {func(w *world, node string) { w.delete(api.KindNode, node) }, "its node was removed"},
		"down, with a shorter lease now": {func(w *world, node string) {
			w.setState(node, swarm.NodeStateDown)
			w.change("v1", leaseOf("2s"))
		}, " is down"},
		"down, and the label is taken off": {func(w *world, node string) {
			w.setState(node, swarm.NodeStateDown)
			w.change("v1", func(s *swarm.ServiceSpec) { s.Labels = nil })
		}, " is down"},
		"down, and the service is made anew": {func(w *world, node string) {
			w.setState(node, swarm.NodeStateDown)
			s := api.Clone(w.service())
			s.Meta, s.Revision = api.Meta{ID: "web2"}, "web2-1"
			w.replaceService(s)
		}, "of the removed service"},
		"down, and an ordinary service with its name is being updated": {func(w *world, node string) {
			w.setState(node, swarm.NodeStateDown)
			s := api.Clone(w.service())
			s.Meta, s.Revision, s.Spec.Labels = api.Meta{ID: "web2"}, "web2-1", nil
			rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(time.Now())}, nil)
			w.replaceService(s)
		}, "of the removed service"},
	} {
		t.Run(name, func(t *testing.T) {
			inExclusiveWorld(t, 2, func(w *world) {
				w.create(1, "v1", exclusive, func(s *swarm.ServiceSpec) {
					s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
				})
				w.wait(time.Minute)
				old, end := w.holder(), time.Now().Add(leaseFree)
				c.lose(w, old.NodeID)
				w.wait(leaseFree - 2*renewEvery)
				w.expectSaid("exclusive: waits until " + clockTime(end))
				w.expectSaid(c.says)
				w.wait(2*renewEvery + starts)
				if now := w.tasks(isRunning); len(now) != 1 || now[0].NodeID == old.NodeID || now[0].Status.Err != "" {
					w.t.Fatalf("no replacement runs%s", w.dump())
				}
			})
		})
	}
}

func TestExclusiveNodeReturnsInTime(t *testing.T) {
	for _, nodes := range []int{1, 2} { // Test with and without a second node for a replacement task.
		inExclusiveWorld(t, nodes, func(w *world) {
			w.create(1, "v1", exclusive)
			w.wait(time.Second)
			old := w.holder()
			w.setState(old.NodeID, swarm.NodeStateDown)
			w.wait(api.DefaultLease)
			w.setState(old.NodeID, swarm.NodeStateReady)
			w.wait(time.Minute)
			w.expectHolder(old, true)
			if n := len(w.tasks((*api.Task).Expected)); n != 1 {
				w.t.Errorf("%d tasks are wanted%s", n, w.dump())
			}
			w.expectQuiet()
		})
	}
}

func TestExclusiveNewLeaderWaitsAgain(t *testing.T) {
	inExclusiveWorld(t, 2, func(w *world) {
		w.create(1, "v1", exclusive)
		w.wait(time.Second)
		old := w.holder()
		w.setState(old.NodeID, swarm.NodeStateDown)
		w.wait(leaseFree / 2)
		w.depose()
		if got := w.leader.Load().Renew(old.NodeID, []string{old.ID}); got != nil {
			w.t.Errorf("a former leader renewed %v", got)
		}
		w.lead()
		w.wait(leaseFree - time.Millisecond)
		w.expectHolder(old, true)
		w.wait(time.Second)
		w.expectHolder(old, false)
		w.expectSaid("stopped because its node did not renew the lease")
	})
}

func TestExclusiveRenewal(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.setNode("n1", func(n *api.Node) { n.Features = api.Features() })
		w.create(1, "v1", exclusive)
		w.wait(time.Second)
		old := w.holder()
		renews := func(node string) bool { return len(w.leader.Load().Renew(node, []string{old.ID, "unknown"})) == 1 }
		if !renews("n1") || renews("n2") {
			w.t.Error("only the task's own node may renew its lease")
		}
		time.Sleep(leaseFree) // The orchestrator may not have noticed the expired lease yet.
		if renews("n1") {
			w.t.Error("a lease was renewed after its end")
		}
	})
}

// TestExclusiveSilentNode tests a lease that expires while its node is still READY.
func TestExclusiveSilentNode(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		for _, id := range []string{"n1", "n2"} {
			w.setNode(id, func(n *api.Node) { n.Features = api.Features() })
		}
		w.create(1, "v1", exclusive)
		w.wait(time.Second)
		old := w.holder()
		w.wait(leaseFree)
		if w.holder().NodeID == old.NodeID {
			w.t.Errorf("the replacement is on the same node%s", w.dump())
		}
	})
}

// TestExclusiveMoves checks how an exclusive task moves away from a healthy node. The old task stops after
// the new task is prepared and before the new task starts, without waiting for the lease to expire.
func TestExclusiveMoves(t *testing.T) {
	for name, move := range map[string]func(w *world, old *api.Task){
		"drain": func(w *world, old *api.Task) {
			w.setNode(old.NodeID, func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
			w.wait(starts / 4)
			w.expectRunning("1:1")
		},
		"rebalance": func(w *world, old *api.Task) {
			moved := api.Clone(old)
			moved.Leave = true
			w.update(func(tx *store.Tx) error { return tx.Put(moved) })
			// Pause the current node so that the scheduler prefers the other node.
			w.setNode(old.NodeID, func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		},
		"update": func(w *world, _ *api.Task) {
			w.change("v2", updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}))
		},
		"rollback": func(w *world, _ *api.Task) {
			w.fate = func(_ *api.Task, image string) string { return map[string]string{"v2": "crash 100ms"}[image] }
			w.change("v2", updating(swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}))
		},
		"stopped by its node": func(w *world, old *api.Task) { w.report(old.ID, swarm.TaskStateShutdown, "") },
	} {
		t.Run(name, func(t *testing.T) {
			inExclusiveWorld(t, 2, func(w *world) {
				w.create(1, "v1", exclusive)
				w.wait(time.Second)
				old := w.holder()
				move(w, old)
				w.wait(3 * time.Second)
				w.expectHolder(old, false)
			})
		})
	}
}

func TestExclusiveOnAndOff(t *testing.T) {
	inExclusiveWorld(t, 3, func(w *world) {
		w.create(3, "v1", updating(swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}))
		w.wait(time.Second)
		w.setState("n3", swarm.NodeStateDown)
		w.change("v1", exclusive, replicas(1))
		w.wait(time.Hour)
		w.expectRunning("")
		w.expectSaid("may still run on n3, which is down; if that host is off: shoal node rm --force n3")
		w.delete(api.KindNode, "n3")
		w.wait(time.Minute)
		w.holder()
		w.change("v1", func(s *swarm.ServiceSpec) { s.Labels = nil }, replicas(3))
		w.wait(2 * time.Second)
		w.expectRunning("1:3 2:3 3:3")
	})
}

func TestExclusiveAfterRecovery(t *testing.T) {
	inExclusiveWorld(t, 1, func(w *world) {
		w.depose()
		w.recovered = true
		w.lead()
		w.create(1, "v1", exclusive)
		w.wait(leaseFree - time.Millisecond)
		w.expectSaid("when leases of the former managers have ended")
		w.wait(time.Second)
		w.holder()
	})
}
