package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// TestAddWhilePaused checks that replicas added after failed updates use the revision that is currently serving.
func TestAddWhilePaused(t *testing.T) {
	for name, test := range map[string]struct {
		images []string // images of the successive updates
		want   string
	}{
		"one failed":                  {[]string{"reject"}, "1:1 2:1 3:1 4:1 5:1 6:1"},
		"two failed":                  {[]string{"reject", "reject again"}, "1:1 2:1 3:1 4:1 5:1 6:1"},
		"crashes while it runs":       {[]string{"reject", "crash 3s"}, "2:1 3:1 4:1 5:1 6:1"},
		"all but one run the new one": {[]string{"reject 4"}, "1:2 2:2 3:2 4:1 5:2 6:2"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = func(task *api.Task, image string) string {
					switch {
					case image == "reject 4" && task.Slot != 4, image == "v1":
						return ""
					case image == "crash 3s":
						return image
					}
					return "reject"
				}
				w.create(4, "v1", updating(swarm.UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second, Delay: 10 * time.Second, Order: swarm.UpdateOrderStartFirst}))
				w.wait(time.Minute)
				for _, image := range test.images {
					w.change(image)
					w.wait(time.Minute)
					w.expectUpdate(swarm.UpdateStatePaused, "")
				}
				w.scale(6)
				w.wait(2 * time.Second)
				w.expectRunning(test.want)
			})
		})
	}
}

// TestAddWhileRollbackPaused adds replicas while a rollback is paused. The revision that the rollback
// restores may no longer work.
func TestAddWhileRollbackPaused(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		careful := swarm.UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second, Delay: 10 * time.Second, Order: swarm.UpdateOrderStartFirst}
		w.create(4, "v1", updating(careful), func(s *swarm.ServiceSpec) { s.RollbackConfig = &careful })
		w.wait(time.Minute)
		w.change("v2")
		w.wait(2 * time.Minute)
		w.mu.Lock()
		w.fate = func(_ *api.Task, image string) string {
			if image == "v1" {
				return "reject"
			}
			return ""
		}
		w.mu.Unlock()
		w.update(func(tx *store.Tx) error {
			old, _ := tx.Services.Get("web")
			s := api.Clone(old)
			s.Spec, s.Previous = *old.Previous, &old.Spec
			s.Revision, s.PreviousRevision = old.PreviousRevision, old.Revision
			rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: new(time.Now())}, nil)
			return tx.Put(s)
		})
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStateRollbackPaused, "")
		w.scale(6)
		w.wait(2 * time.Second)
		w.expectRunning("1:2 2:2 3:2 4:2 5:2 6:2")
	})
}
