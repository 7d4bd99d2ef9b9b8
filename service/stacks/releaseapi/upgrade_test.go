package releaseapi_test

import (
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

func TestChunksOfReleasesAreNotCollected(t *testing.T) {
	w := newWorld(t)
	w.deploy(ok, func() { w.set("web", controltest.Image("web:1"), w.secret("shop_key", "shop", "a")) })
	w.deploy(ok, func() { w.set("web", controltest.Image("web:2"), w.secret("shop_key", "shop", "b")) })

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
