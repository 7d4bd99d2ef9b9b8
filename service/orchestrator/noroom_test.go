package orchestrator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestOrderWithoutRoom tests start-first updates when no node has capacity for an additional task. Old tasks
// are then stopped first, one at a time regardless of the parallelism, and only if they block a new task.
func TestOrderWithoutRoom(t *testing.T) {
	onePerNode := func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} }
	hostPort := func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080, PublishMode: "host"}}}
	}
	none := func(*swarm.ServiceSpec) {}
	for name, option := range map[string]option{"one per node": onePerNode, "host port": hostPort, "memory": reserving(1<<29 + 1), "room": none} {
		for _, mode := range []string{"replicated", "global"} {
			for _, parallelism := range []uint64{0, 1, 2} {
				if mode == "global" && name == "one per node" {
					continue
				}
				t.Run(fmt.Sprint(name, " ", mode, " ", parallelism), func(t *testing.T) {
					inWorld(t, 3, func(w *world) {
						options := []func(*swarm.ServiceSpec){option, updating(swarm.UpdateConfig{Parallelism: parallelism, Order: swarm.UpdateOrderStartFirst})}
						if mode == "global" {
							options = append(options, global)
						}
						w.create(3, "v1", func(s *swarm.ServiceSpec) {
							for _, o := range options {
								o(s)
							}
						})
						w.wait(time.Minute)
						w.change("v2")
						missing := 0
						for range 600 {
							w.wait(100 * time.Millisecond)
							missing = max(missing, 3-len(w.tasks(isRunning)))
							if st := w.service().UpdateStatus; st != nil && strings.Contains(st.Message, noNode) {
								t.Fatalf("it says that it waits: %s%s", st.Message, w.dump())
							}
						}
						if want := map[bool]int{true: 0, false: 1}[name == "room"]; missing != want {
							t.Errorf("%d tasks were missing, want %d", missing, want)
						}
						w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
						if v1 := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == "web-1" }); len(v1) > 0 || len(w.tasks(isRunning)) != 3 {
							t.Errorf("not updated%s", w.dump())
						}
						w.expectQuiet()
					})
				})
			}
		}
	}
}

// TestRoomThatAppears checks that during a start-first update, a node that becomes available gets the new
// task, so that no old task has to be stopped first.
func TestRoomThatAppears(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.setNode("n2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		w.create(1, "v1", reserving(1<<29+1), updating(swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}))
		w.wait(time.Minute)
		w.change("v2", onHost("n2"))
		w.wait(time.Minute)
		w.expectRunning("1:1")
		w.setNode("n2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityActive })
		for range 100 {
			w.wait(100 * time.Millisecond)
			if len(w.tasks(isRunning)) == 0 {
				t.Fatalf("none runs%s", w.dump())
			}
		}
		w.expectRunning("1:2")
	})
}
