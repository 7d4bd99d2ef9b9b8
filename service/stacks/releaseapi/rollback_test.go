package releaseapi_test

import (
	"context"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

func TestDefaultTarget(t *testing.T) {
	for name, c := range map[string]struct {
		then func(w *world) // The steps to run after releases 1 and 2 have succeeded.
		want uint64
	}{
		"the one before":            {func(*world) {}, 1},
		"after a failure":           {func(w *world) { w.deployImage(failed, "web:3") }, 2},
		"after two":                 {func(w *world) { w.deployImage(failed, "web:3"); w.deployImage(api.ReleaseTimedOut, "web:4") }, 2},
		"past a failure":            {func(w *world) { w.deployImage(failed, "web:3"); w.deployImage(ok, "web:4") }, 2},
		"it worked later":           {func(w *world) { w.deployImage(failed, "web:3"); w.deployImage(ok, "web:3"); w.deployImage(ok, "web:4") }, 3},
		"changed by hand":           {func(w *world) { w.set("web", controltest.Image("web:3")) }, 2},
		"scaled by hand":            {func(w *world) { w.set("web", replicas(0)) }, 1},
		"scaled up in vain":         {func(w *world) { w.set("web", replicas(5)) }, 1},
		"scaled by a file":          {func(w *world) { w.deploy(ok, func() { w.set("web", replicas(0)) }) }, 2},
		"all removed":               {func(w *world) { w.remove("web") }, 2},
		"a second time":             {func(w *world) { w.deployImage(ok, "web:3"); w.wantRollback(0, 2) }, 1},
		"after a refusal":           {func(w *world) { w.deploy(failed, func() {}) }, 2},
		"twice after a refusal":     {func(w *world) { w.deploy(failed, func() {}); w.wantRollback(0, 2) }, 1},
		"past a refusal":            {func(w *world) { w.deploy(failed, func() {}); w.deployImage(ok, "web:2") }, 1},
		"after a mistyped rollback": {func(w *world) { _, _ = w.rollBack(7) }, 1},
		"taken back by the cluster": {func(w *world) {
			w.deploy(api.ReleaseRolledBack, func() { w.set("web", controltest.Image("web:3")); w.takeBack() })
		}, 2},
		"half done": {func(w *world) {
			w.begin(api.DeploymentStatus{})
			w.set("db")
		}, 2},
		"half rolled back": {func(w *world) {
			w.deploy(ok, func() { w.set("db"); w.set("cache") })
			w.begin(api.DeploymentStatus{RollbackTo: 2})
			w.remove("db")
		}, 2},
		"half rolled back, and then refused": {func(w *world) {
			w.deploy(ok, func() { w.set("db"); w.set("cache") })
			w.begin(api.DeploymentStatus{RollbackTo: 2})
			w.remove("db")
			w.end(w.begin(api.DeploymentStatus{RollbackTo: 2}), api.ReleaseEnding{Result: failed})
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.deployImage(ok, "web:1")
			w.deployImage(ok, "web:2")
			c.then(w)
			w.wantRollback(0, c.want)
			if want := map[uint64]string{1: "web:1", 2: "web:2", 3: "web:3"}[c.want]; w.image() != want || w.View().Services.Len() != 1 {
				t.Errorf("%d services, with %s instead of %s", w.View().Services.Len(), w.image(), want)
			}
		})
	}
}

func TestNoTarget(t *testing.T) {
	w := newWorld(t)
	_, err := w.rollBack(0)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "stack shop has no releases")
	w.deployImage(ok, "web:1")
	_, err = w.rollBack(0)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "has only one release")
	w = newWorld(t)
	w.deployImage(api.ReleaseFailed, "web:1")
	w.deployImage(api.ReleaseFailed, "web:2")
	_, err = w.rollBack(0)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "no earlier successful release")
	_, err = w.rollBack(7)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "stack shop has no release 7")
}

func TestRollbackOfServicesAndNetworks(t *testing.T) {
	w := newWorld(t)
	back := controltest.Overlay("shop_back", func(r *network.CreateRequest) { r.Labels, r.Internal = map[string]string{api.StackLabel: "shop"}, true })
	w.deploy(ok, func() {
		w.CreateNetwork(back)
		w.set("pruned", controltest.OnNetworks("shop_back"))
		w.set("mode")
		w.set("web", replicas(2))
	})
	w.deploy(ok, func() {
		w.remove("pruned")
		w.must(networkapi.Remove(t.Context(), w.Control, "shop_back"))
		w.remove("mode")
		w.set("mode", func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} })
		w.set("added")
		w.set("web", replicas(3), label(api.StoppedLabel, "true"))
	})
	w.wantRollback(1, 1)
	n, _ := w.View().Networks.One(store.ByName, "shop_back")
	if pruned := w.named("pruned"); n == nil || !n.Spec.Internal || pruned == nil || pruned.Spec.TaskTemplate.Networks[0].Target != n.ID {
		t.Errorf("service %+v on network %+v", pruned, n)
	}
	if web := w.named("web"); w.named("added") != nil || api.Global(w.named("mode").Spec.Mode) || api.Replicas(web.Spec.Mode) != 2 || !web.Settings().Stopped {
		t.Errorf("history %q, web %+v", w.history(), web.Spec)
	}
	if plan, err := releaseapi.PlanRollback(t.Context(), w.Control, "shop", 1); err != nil || slices.ContainsFunc(plan.Services, func(s api.RollbackService) bool { return s.Changes }) {
		t.Errorf("more to do: %+v, %v", plan, err)
	}
}

func TestRollbackOfSecrets(t *testing.T) {
	w := newWorld(t)
	w.deploy(ok, func() {
		w.set("web", w.secret("shop_key", "shop", "first"))
		w.set("db", w.secret("external", "", "first"))
	})
	w.Consumer("other", "shop_key", "")
	w.deploy(ok, func() {
		w.remove("web")
		w.secret("shop_key", "shop", "second")
		w.set("db", controltest.Image("db:2"))
	})
	w.secret("external", "", "second")
	w.secret("unused", "", "first")
	w.secret("unused", "", "second")
	// Remove all other references, so that only the stack releases refer to the first version of the secret.
	w.must(w.Store.Update(t.Context(), func(tx *store.Tx) error {
		for r := range w.View().Revisions.All() {
			w.must(tx.Delete(api.KindRevision, r.ID))
		}
		other, _ := tx.Services.One(store.ByName, "other")
		other = api.Clone(other)
		other.Previous = nil
		return tx.Put(other)
	}))
	w.lead(secrets.CollectFiles, func() bool { return len(slices.Collect(w.View().Secrets.By(store.ByVersion, "unused"))) == 1 })

	w.wantRollback(0, 1)
	if web, other, db := w.Uses("shop_web"), w.Uses("other"), w.Uses("shop_db"); web != "first" || other != "first" || db != "second" {
		t.Errorf("web has %q, other %q, and db %q", web, other, db)
	}
	if f, _ := w.View().Secrets.One(store.ByName, "shop_key"); f.Number != 1 {
		t.Errorf("the name means version %d", f.Number)
	}
	if next, err := secrets.WouldReplace(w.Control, api.KindSecret, "shop_key", controltest.Config("", []byte("third"))); err != nil || next.Version != 3 {
		t.Errorf("next is %+v, %v", next, err)
	}

	w.wantRollback(2, 2)
	w.must(w.Store.Update(t.Context(), func(tx *store.Tx) error {
		other, _ := tx.Services.One(store.ByName, "other")
		return tx.Delete(api.KindService, other.ID)
	}))
	w.must(secrets.Remove(t.Context(), w.Control, api.KindSecret, "shop_key"))
	_, err := w.rollBack(1)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "nothing was changed: its version of secret shop_key was removed")
}

// builds mocks a node that has built several images under the same name. The newest image is last.
type builds struct{ ids []string }

func (b *builds) NodeImages(_ context.Context, _ string, ids []string) []api.NodeImage {
	held := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !slices.Contains(b.ids, id) })
	return []api.NodeImage{{NodeID: "node1", ID: b.ids[len(b.ids)-1], Held: held}}
}

func (*builds) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

func TestRollbackOfRebuiltImage(t *testing.T) {
	w, node := newWorld(t), &builds{[]string{"sha256:one"}}
	w.Images = node
	revision := func() *api.Revision {
		r, _ := w.View().Revisions.Get(w.named("web").Revision)
		return r
	}
	w.deployImage(ok, "web:latest")
	first := revision()
	node.ids = append(node.ids, "sha256:two")
	w.deployImage(ok, "web:latest@local+sha256:two")
	w.wantHistory("1 succeeded: +web", "2 succeeded: web: another build of web:latest")

	w.wantRollback(0, 1)
	if r := revision(); !slices.Equal(r.Images.IDs, first.Images.IDs) || !r.SameExceptPlacement(first) {
		t.Errorf("revision %+v", r)
	}
	if id, _ := revision().PickImage(api.NodeImage{ID: "sha256:two"}); id != "" {
		t.Errorf("a node that lacks the image runs %s", id)
	}
	w.deploy(ok, func() { w.remove("web"); w.set("db") })
	w.wantRollback(1, 1)
	if r := revision(); !slices.Equal(r.Images.IDs, first.Images.IDs) {
		t.Errorf("created again with %+v", r.Images)
	}

	node.ids = node.ids[:1]
	_, err := w.rollBack(2)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "its build of image web:latest is not on any reachable node")
}

func TestNodesKeepImagesOfReleases(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.must(w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindRevision, w.named("web").Revision) }))
	got := admission.NeededImages(w.Control, []api.LocalImage{{ID: "a", Tags: []string{"web:1"}}, {ID: "b", Tags: []string{"web:0"}}})
	if !slices.Equal(got, []string{"a"}) {
		t.Errorf("needed: %v", got)
	}
}

func TestRollbackAfterDeploymentThatNeverBegan(t *testing.T) {
	w := newWorld(t)
	refuse := w.refuse
	refuse() // Record a rejected deployment for a stack that does not exist yet.
	w.deployImage(ok, "web:1")
	second := w.deploy(ok, func() {
		w.set("web", controltest.Image("web:2"))
		refuse()
	})
	if second != 2 {
		t.Fatalf("it has ended another deployment: %q", w.history())
	}
	refuse()
	w.wantRollback(0, 2)

	w.set("web", replicas(3))
	refuse()
	// The rollback target is release 2, not release 1. The manual scaling has not converged, so it does not
	// hide the rejected deployment.
	w.wantRollback(0, 2)
}
