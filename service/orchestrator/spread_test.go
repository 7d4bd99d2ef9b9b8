package orchestrator

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func spreadOver(label string) option {
	return func(s *swarm.ServiceSpec) {
		if s.TaskTemplate.Placement == nil {
			s.TaskTemplate.Placement = &swarm.Placement{}
		}
		s.TaskTemplate.Placement.Preferences = []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: label}}}
	}
}

func atMostPerNode(n uint64) option {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: n} }
}

// expectSpread checks that the numbers of running tasks on any two nodes differ by at most one.
func (w *world) expectSpread(nodes int) {
	w.t.Helper()
	perNode := map[string]int{}
	for _, t := range w.tasks(isRunning) {
		perNode[t.NodeID]++
	}
	least, most := perNode["n1"], perNode["n1"]
	for i := range nodes {
		n := perNode[fmt.Sprint("n", i+1)]
		least, most = min(least, n), max(most, n)
	}
	if most > least+1 {
		w.t.Errorf("tasks per node: %v%s", perNode, w.dump())
	}
}

// TestUpdateKeepsTasksSpread checks that after an update, the tasks are spread as evenly as the tasks of a
// new service. A task that is being replaced must not keep new tasks off its node.
func TestUpdateKeepsTasksSpread(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		for _, parallelism := range []uint64{1, 2, 0} {
			for _, nodes := range []int{2, 3} {
				for _, replicas := range []int{2, 3, 4, 7} {
					for name, placed := range map[string]option{
						"": func(*swarm.ServiceSpec) {}, ", by name": spreadOver("node.hostname"),
						", limited": atMostPerNode(uint64((replicas + nodes - 1) / nodes)),
					} {
						if name == ", limited" && order == swarm.UpdateOrderStartFirst && parallelism != 1 {
							continue // skip: the old tasks use up the per-node limit, so new tasks go wherever an old task has stopped
						}
						t.Run(fmt.Sprintf("%s, %d at once, %d on %d%s", order, parallelism, replicas, nodes, name), func(t *testing.T) {
							inWorld(t, nodes, func(w *world) {
								w.create(uint64(replicas), "v1", placed, updating(swarm.UpdateConfig{Parallelism: parallelism, Order: order}))
								w.wait(time.Minute)
								w.expectSpread(nodes)
								for i := range 3 {
									foreseen := Preview(w.store.View(), []PlannedChange{planned(w.service(), w.service().Spec)})[0].Nodes
									w.change(fmt.Sprint("v", i+2))
									w.wait(5 * time.Minute)
									w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
									w.expectSpread(nodes)
									// If the replicas do not divide evenly, the order of the update determines
									// which nodes get an extra task.
									if got := w.perNode(); replicas%nodes == 0 && got != fmt.Sprint(foreseen) {
										t.Errorf("tasks per node: %v, but the preview said %v", got, foreseen)
									}
								}
								w.expectQuiet()
							})
						})
					}
				}
			}
		}
	}
}

// TestRollbackKeepsTasksSpread checks that tasks stay evenly spread when an update fails and is rolled back,
// so that some old tasks are never replaced.
func TestRollbackKeepsTasksSpread(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		for _, replicas := range []int{2, 3, 4} {
			t.Run(fmt.Sprintf("%s, %d", order, replicas), func(t *testing.T) {
				inWorld(t, 2, func(w *world) {
					w.fate = func(task *api.Task, image string) string {
						if image == "v2" && task.Slot == 2 {
							return "crash 1s"
						}
						return ""
					}
					c := swarm.UpdateConfig{Parallelism: 1, Order: order, FailureAction: swarm.UpdateFailureActionRollback}
					w.create(uint64(replicas), "v1", updating(c), func(s *swarm.ServiceSpec) { s.RollbackConfig = &c })
					w.wait(time.Minute)
					w.change("v2")
					w.wait(5 * time.Minute)
					w.expectUpdate(swarm.UpdateStateRollbackCompleted, "")
					w.expectSpread(2)
					w.change("v3")
					w.wait(5 * time.Minute)
					w.expectUpdate(swarm.UpdateStateCompleted, "")
					w.expectSpread(2)
					w.expectQuiet()
				})
			})
		}
	}
}

func TestReplicaWithoutANodeBlocksNoUpdate(t *testing.T) {
	for fate, state := range map[string]swarm.UpdateState{"": swarm.UpdateStateCompleted, "crash 1s": swarm.UpdateStateRollbackCompleted} {
		inWorld(t, 2, func(w *world) {
			w.onlyV2(fate)
			w.create(3, "v1", fromCompose, atMostPerNode(1))
			w.wait(time.Minute)
			w.change("v2")
			w.wait(2 * time.Minute)
			w.expectUpdate(state, "")
			if len(w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == w.service().Revision })) != 2 {
				t.Errorf("want two tasks of the service's revision%s", w.dump())
			}
		})
	}
}
