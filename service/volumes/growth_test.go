package volumes_test

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/growth"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// crowd returns a single-node cluster with running services. Some of the services have a volume that is
// configured for a replica but has none.
func crowd(t testing.TB, with, without int) *controltest.World {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	for i := range with + without {
		id := fmt.Sprint("s", i)
		s := &api.Service{Meta: api.Meta{ID: id}, Revision: id, Spec: controltest.Spec(id, replicas(1))}
		if i < with {
			mounts(id, "shoal.copies=2")(&s.Spec)
			labels := labelMap("shoal.copies=2")
			w.Put(&api.Volume{Meta: s.Meta, Name: id, Home: "node1", Created: true, Services: []string{id}, Labels: labels, Declared: labels})
		}
		w.Put(s, &api.Revision{Meta: s.Meta, ServiceID: id, Spec: s.Spec}, &api.Task{
			Meta: s.Meta, ServiceID: id, Revision: id, Slot: 1, NodeID: "node1",
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
	}
	return w
}

func planAll(t testing.TB, n int) func() {
	v := crowd(t, n, 0).View()
	return func() { volumes.PlanOnce(v) }
}

// createOne returns a function that creates a service with a volume, computes the service's warnings, and
// removes the service again.
func createOne(t testing.TB, w *controltest.World) func() {
	return func() {
		s := w.Create(controltest.Spec("new", mounts("new")))
		volumeapi.Warnings(w.View(), s)
		if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGrowth(t *testing.T) {
	growth.Check(t, 30, planAll)
	for what, cost := range map[string]func(n int) func(){
		"a plan, by services without volumes": func(n int) func() { v := crowd(t, 1, n).View(); return func() { volumes.PlanOnce(v) } },
		"a new service, by volumes":           func(n int) func() { return createOne(t, crowd(t, n, 0)) },
	} {
		if few, many := testing.AllocsPerRun(3, cost(30)), testing.AllocsPerRun(3, cost(300)); many > few*1.25 {
			t.Errorf("%s: %.0f allocations with 30, %.0f with 300", what, few, many)
		}
	}
}

func BenchmarkPlanGrowth(b *testing.B) { growth.Bench(b, 100, planAll) }

func BenchmarkCrowd(b *testing.B) {
	for _, size := range [][2]int{{1, 0}, {1000, 0}, {1, 10_000}} {
		w := crowd(b, size[0], size[1])
		for what, run := range map[string]func(){"plan": func() { volumes.PlanOnce(w.View()) }, "create": createOne(b, w)} {
			b.Run(fmt.Sprintf("%s/with=%d/without=%d", what, size[0], size[1]), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					run()
				}
			})
		}
	}
}
