package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// No volume controller runs here, so the volume stays requested until the test stores it.
func TestTaskWaitsForAVolumeThatAnotherServiceRequests(t *testing.T) {
	requestHome := func(w *world, source string) {
		db := &api.Service{Meta: api.Meta{ID: "db"}, Revision: "db-1", Homes: []string{source}}
		db.Spec.Name = "db"
		db.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
		db.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "v1"}
		writes(source, nil)(&db.Spec)
		w.update(func(tx *store.Tx) error {
			if err := tx.Put(&api.Revision{Meta: api.Meta{ID: db.Revision}, ServiceID: db.ID, Number: 1, Spec: db.Spec}); err != nil {
				return err
			}
			return tx.Put(db)
		})
	}
	reads := func(s *swarm.ServiceSpec) {
		writes("data1", nil)(s)
		s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true
	}
	whileWaiting := func(test func(w *world)) func(*testing.T) {
		return func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				requestHome(w, "data1")
				w.create(2, "v1", reads)
				w.wait(time.Minute)
				w.expectRunning("")
				test(w)
			})
		}
	}
	t.Run("the volume is stored", whileWaiting(func(w *world) {
		w.homeOnN1("data1", nil)
		w.wait(time.Minute)
		w.expectRunning("1:1 2:1")
		if away := w.tasks(func(t *api.Task) bool { return t.NodeID != "n1" }); len(away) > 0 {
			w.t.Errorf("a task is not on the home node%s", w.dump())
		}
	}))
	t.Run("the other service is removed", whileWaiting(func(w *world) {
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "db") })
		w.wait(time.Minute)
		w.expectRunning("1:1 2:1")
	}))
	t.Run("the volume belongs to a slot without a task", func(t *testing.T) {
		inWorld(t, 2, func(w *world) {
			requestHome(w, "data{{.Task.Slot}}")
			w.create(2, "v1", reads)
			w.wait(time.Minute)
			w.expectRunning("1:1 2:1")
		})
	})
}
