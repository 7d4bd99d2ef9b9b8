package releaseapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// announceDown deploys a service that writes an external volume, and announces the removal of the stack.
func announceDown(t *testing.T) *world {
	w := newWorld(t)
	w.deploy(api.ReleaseSucceeded, func() {
		w.set("web", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "external", Target: "/data"}}
		})
	})
	if answer, err := releaseapi.MarkDown(t.Context(), w.Control, "shop", nil); err != nil || !answer {
		t.Fatalf("the releases are not kept: %v", err)
	}
	return w
}

func TestReleasesStayAsLongAsTheData(t *testing.T) {
	w := announceDown(t)
	w.remove("web")
	w.check()
	w.wantHistory("1 succeeded: +web")
	volume, _ := w.View().Volumes.One(store.ByName, "external")
	w.must(w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindVolume, volume.ID) }))
	w.check()
	w.wantHistory()
}

func TestInterruptedDownLeavesNoMark(t *testing.T) {
	w := announceDown(t)
	w.deployImage(api.ReleaseFailed, "web:2")
	history, err := releaseapi.History(w.Control, "shop")
	if err != nil || history[1].TakenDown {
		t.Errorf("a revert cannot return to the first release: %+v, %v", history, err)
	}
}
