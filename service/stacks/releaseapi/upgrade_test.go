package releaseapi_test

import (
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"

	"shoal/cluster/api"
	"shoal/internal/test/controltest"
	"shoal/service/control"
	"shoal/service/records/releases"
	"shoal/service/rollout/serviceapi"
	"shoal/service/secrets"
	"shoal/service/stacks/releaseapi"
)

// TestOlderManagersCanRead checks that a cluster with a node of release 0.4.0 stores releases only in kinds that this
// release understands and hides from users. This is required because releases are recorded automatically.
func TestOlderManagersCanRead(t *testing.T) {
	w := newWorld(t)
	w.Upgraded("node1", false)
	w.set("web")
	var kinds []api.Kind
	w.Store.Observe(func(_ time.Time, _, now api.Object) {
		if now != nil {
			kinds = append(kinds, now.Kind())
		}
	})
	w.announce()
	w.record(api.Deployment{ID: "a", Result: api.ReleaseDeploying, Origin: api.Origin{Dir: "/shop"}})
	w.record(api.Deployment{ID: "a", Result: ok})
	if slices.Sort(kinds); !slices.Equal(slices.Compact(kinds), []api.Kind{api.KindConfig, api.KindChunk}) {
		t.Errorf("a release wrote %v", kinds)
	}
	w.must(control.CheckManagerVersion(w.View(), api.Version04, "upgrade it"))
	if shown, err := secrets.Configs(w.Control, filters.Args{}, true); err != nil || len(shown) > 0 {
		t.Errorf("clients see %v, %v", shown, err)
	}
	_, err := secrets.GetConfig(w.Control, releases.Of(w.View(), "shop")[0].Meta.ID)
	controltest.WantError(t, err, errdefs.IsNotFound, "not found")
}

func TestDeploymentSpansTheMigration(t *testing.T) {
	w := newWorld(t)
	w.Upgraded("node1", false)
	w.deploy(ok, func() { w.set("web", controltest.Image("web:1"), w.secret("shop_key", "shop", "a")) })
	earlier, later := w.announce(), w.announce()
	_, err := releaseapi.Record(later, w.Control, "shop", api.Deployment{ID: "a", Result: api.ReleaseDeploying})
	w.must(err)
	w.set("web", controltest.Image("web:2"), w.secret("shop_key", "shop", "b"))

	w.Upgraded("node1", true)
	w.must(releases.Migrate(t.Context(), w.Store))
	controltest.WantError(t, serviceapi.Remove(earlier, w.Control, "shop_web"), errdefs.IsConflict, "later deployment")
	_, err = releaseapi.Record(later, w.Control, "shop", api.Deployment{ID: "a", Result: ok})
	w.must(err)
	if n := w.View().Configs.Len(); n > 0 || len(w.history()) != 2 {
		t.Errorf("%d configs are left, and the history is %q", n, w.history())
	}

	// The collection of chunks without an owner must leave those of releases, however old they are.
	orphan := &api.Chunk{Meta: api.Meta{ID: "orphan"}, FileID: "missing"}
	w.Put(orphan)
	w.now = w.now.Add(time.Hour)
	w.lead(secrets.CollectFiles, func() bool {
		_, exists := w.View().Chunks.Get(orphan.ID)
		return !exists
	})
	w.wantRollback(0, 1)
	if w.image() != "web:1" {
		t.Errorf("the image is %s", w.image())
	}
}

// The Raft log still has the releases of a removed stack, and a manager of 0.4.0 would stop at them.
func TestOlderManagerStaysRefusedAfterTheLastRelease(t *testing.T) {
	w := newWorld(t)
	w.Upgraded("node1", true)
	w.deployImage(ok, "web:1")
	w.remove("web")
	_, err := releaseapi.Forget(t.Context(), w.Control, "shop")
	w.must(err)
	w.wantHistory()
	controltest.WantError(t, control.CheckManagerVersion(w.View(), api.Version04, "upgrade it"), errdefs.IsFailedPrecondition, "newer format")
}
