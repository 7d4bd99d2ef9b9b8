package hookapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestHookOfStackWithLostImageFails(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.putGitStack()
		g, _ := w.View().GitStacks.Get("g")
		g = api.Clone(g)
		s := w.named("shop_web")
		g.LostImages = []api.LostImage{{ServiceID: s.ID, Revision: s.Revision}}
		w.Put(g)
		w.ends(w.create(w.Control, api.HookSpec{Stack: "shop"}), api.HookFailed, "the image of shop_web is not available")
	})
}
