package gitapi_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
)

func (w *world) setLost(lost ...api.LostImage) {
	g, _ := w.View().GitStacks.One(store.ByName, "shop")
	g = api.Clone(g)
	g.LostImages = lost
	w.Put(g)
	synctest.Wait()
}

func (w *world) misses(want ...string) {
	w.T.Helper()
	if got := w.status().MissingImages; !slices.Equal(got, want) {
		w.T.Fatalf("missing images of %q, want %q", got, want)
	}
}

// deployedShop deploys the first commit of the stack "shop" from git, and returns the stack's service.
func (w *world) deployedShop() *api.Service {
	s := w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	w.follow(w.Control)
	w.after(time.Minute, "a")
	return s
}

func TestLostImageIsRebuilt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.deployedShop()
		statuses := len(w.statuses)
		w.setLost(api.LostImage{ServiceID: s.ID, Revision: "earlier", Rebuild: true})
		w.misses()
		w.setLost(api.LostImage{ServiceID: s.ID, Revision: s.Revision})
		w.misses("shop_web")
		w.after(time.Hour)

		lost := api.LostImage{ServiceID: s.ID, Revision: s.Revision, Rebuild: true}
		w.setLost(lost)
		w.after(11*time.Second, "a")
		w.misses()
		if last := w.status().Last; !last.Rebuild || len(w.statuses) != statuses {
			t.Errorf("rebuild: %v, with the statuses %q", last.Rebuild, w.statuses[statuses:])
		}

		w.setLost(lost) // The image is still missing after the rebuild.
		w.after(4 * time.Minute)
		w.after(3*time.Minute, "a")
		w.setLost(lost)
		w.push("a")
		w.after(11*time.Second, "a")
		w.after(time.Hour)
	})
}

func TestNoRebuildAfterFailedCommit(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		s := w.deployedShop()
		w.push("bad")
		w.after(time.Minute, "bad")
		w.setLost(api.LostImage{ServiceID: s.ID, Revision: s.Revision, Rebuild: true})
		w.after(time.Hour)
		w.misses("shop_web")
	})
}

func TestRebuildDoesNotUndoChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
		if err := historytest.Confirm(t.Context(), w.Control, "shop", nil); err != nil {
			t.Fatal(err)
		}
		w.follow(w.Control)
		w.after(time.Minute, "a")
		s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"FIX=1"} })
		w.setLost(api.LostImage{ServiceID: s.ID, Revision: s.Revision, Rebuild: true})
		w.after(time.Hour)
		w.misses("shop_web")
	})
}

func TestRefusedRebuildIsForgottenWhenTheImageReturns(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.deployedShop()
		g, _ := w.View().GitStacks.One(store.ByName, "shop")
		g = api.Clone(g)
		g.Last = &api.GitDeployment{Given: g.Given, Commit: "a", State: api.GitRefused, Rebuild: true, EndedAt: time.Now()}
		g.LostImages = []api.LostImage{{ServiceID: s.ID, Revision: s.Revision, Rebuild: true}}
		w.Put(g)
		w.after(2 * time.Minute)
		w.setLost()
		w.after(time.Hour)
		if last := w.status().Last; last.State != api.GitDeployed {
			t.Errorf("the stack still shows %s", last)
		}
	})
}

func TestRejectedTaskShowsMissingImage(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		s := w.deployedShop()
		add := func(state swarm.TaskState, reason string) {
			time.Sleep(time.Second)
			w.Put(&api.Task{
				Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, NodeID: "node1",
				DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Err: reason},
			})
		}
		add(swarm.TaskStateRejected, "No such image: busybox:latest")
		w.misses("shop_web")
		add(swarm.TaskStateFailed, "task: non-zero exit (1)")
		w.misses()
		add(swarm.TaskStateRejected, "No such image: busybox:latest")
		add(swarm.TaskStateRunning, "")
		w.misses()
	})
}
