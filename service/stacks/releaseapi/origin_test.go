package releaseapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

func TestOrigin(t *testing.T) {
	w := newWorld(t)
	first, second := api.Origin{Host: "a", Dir: "/one/shop"}, api.Origin{Host: "a", Dir: "/two/shop"}
	deployFrom := func(origin api.Origin, changes func()) uint64 {
		d := w.begin(api.DeploymentStatus{})
		w.must(releaseapi.SetOrigin(t.Context(), w.Control, "shop", origin))
		changes()
		return w.end(d, api.ReleaseEnding{Result: ok})
	}
	wantOrigin := func(when string, want api.Origin) {
		t.Helper()
		if got, err := releaseapi.Origin(w.Control, "shop"); err != nil || got != want {
			t.Fatalf("%s: got %+v, %v, want %+v", when, got, err, want)
		}
	}
	forget := func() {
		_, err := releaseapi.Forget(t.Context(), w.Control, "shop")
		w.must(err)
	}

	deployFrom(first, func() { w.set("web") })
	wantOrigin("after the first deployment", first)
	w.deployImage(api.ReleaseSucceeded, "app:2")
	wantOrigin("after a deployment without an origin", first)
	if n := deployFrom(second, func() {}); n != 0 {
		t.Errorf("a new origin alone has made release %d", n)
	}
	run := w.begin(api.DeploymentStatus{Source: api.SourceOneOff})
	w.must(releaseapi.SetOrigin(t.Context(), w.Control, "shop", first))
	w.end(run, api.ReleaseEnding{Result: ok})
	wantOrigin("after a one-off command", second)
	w.wantRollback(1, 1)
	wantOrigin("after a rollback", second)

	w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: "shop_data", Labels: map[string]string{api.StackLabel: "shop"}})
	w.remove("web")
	forget()
	wantOrigin("while a volume is left", second)
	w.must(w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindVolume, "v") }))
	wantOrigin("when nothing is left", api.Origin{})
	w.deployImage(api.ReleaseSucceeded, "app:3")
	wantOrigin("for a new stack of the same name", api.Origin{})

	deployFrom(first, func() {})
	w.remove("web")
	forget()
	w.now = w.now.Add(w.check())
	w.check()
	if left := releases.Stacks(w.View()); len(left) != 0 {
		t.Errorf("objects of the removed stacks %v are left", left)
	}

	err := releaseapi.SetOrigin(t.Context(), w.Control, "shop", api.Origin{Dir: strings.Repeat("x", 1<<20)})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "origin")
}
