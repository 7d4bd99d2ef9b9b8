package releaseapi_test

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/secrets"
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
