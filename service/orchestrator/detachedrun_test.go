package orchestrator

import (
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestDetachedRunNeedsNoLease(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = commandFate(map[string]string{"v1": "complete 5m"})
		w.create(1, "v1")
		w.wait(time.Second)
		r, task := NewOneOff("web", w.service().Spec, api.ImageSet{}, api.OneOff{Kind: api.OneOffRun, Detached: true}, time.Now())
		task.DesiredState = swarm.TaskStateRunning
		w.update(func(tx *store.Tx) error { return errors.Join(tx.Put(r), tx.Put(task)) })
		w.wait(5*time.Minute + detachedRunKept/2)
		if w.task(task.ID).Status.State != swarm.TaskStateComplete {
			t.Fatalf("the command has not run to its end%s", w.dump())
		}
		w.wait(detachedRunKept)
		if v := w.store.View(); v.Tasks.Len() != 1 || v.Revisions.Len() != 1 {
			t.Errorf("left over: %d revisions%s", v.Revisions.Len(), w.dump())
		}
	})
}
